package configs

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"

	"cordwood/configs/textfile"
)

// A property is the value of a Kafka property, with the variable or property name to show in messages.
type property struct{ value, origin string }

// properties holds a Kafka broker's configuration by property name. Empty values count as unset.
type properties map[string]property

var propertyName = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// unprefixedVariables are those of Kafka's images that do not start with KAFKA_.
var unprefixedVariables = []string{"CLUSTER_ID", "BROKER_ID_COMMAND", "JMX_PORT"}

// kafkaVariables returns the properties that Kafka's images would take from the environment.
func kafkaVariables(environ []string) properties {
	props := properties{}
	for _, e := range environ {
		variable, value, _ := strings.Cut(e, "=")
		name, ok := strings.CutPrefix(variable, "KAFKA_")
		ok = ok || slices.Contains(unprefixedVariables, variable)
		if variable != "KAFKA_CREATE_TOPICS_SEPARATOR" { // may be white space
			value = strings.TrimSpace(value)
		}
		if !ok || value == "" || serviceVariable.MatchString(e) {
			continue
		}
		name, bitnami := strings.CutPrefix(name, "CFG_")
		name = propertyName.Replace(strings.ToLower(name))
		if _, set := props[name]; bitnami || !set {
			props[name] = property{value, variable}
		}
	}
	return props
}

// parseProperties parses a server.properties file.
func parseProperties(text []byte) (properties, error) {
	values, err := textfile.Properties(text)
	props := properties{}
	for name, value := range values {
		if value != "" {
			props[name] = property{value, name}
		}
	}
	return props, err
}

func (p properties) names() []string { return slices.Sorted(maps.Keys(p)) }

// bitnami reports whether the properties were written for Bitnami's image.
func (p properties) bitnami() bool {
	return slices.ContainsFunc(p.names(), func(name string) bool { return strings.HasPrefix(p[name].origin, "KAFKA_CFG_") })
}

// replaceHostAndPort converts the properties that preceded listeners, which wurstmeister's image still uses, to a listener.
func (p properties) replaceHostAndPort() {
	host, port, publicHost, publicPort := p["host.name"], p["port"], p["advertised.host.name"], p["advertised.port"]
	if p["listeners"].value != "" || p["advertised.listeners"].value != "" || host.value+port.value+publicPort.value == "" {
		return
	}
	bound := net.JoinHostPort(host.value, cmp.Or(port.value, "9092"))
	public := net.JoinHostPort(cmp.Or(publicHost.value, host.value), cmp.Or(publicPort.value, port.value, "9092"))
	origin := cmp.Or(port.origin, host.origin, publicPort.origin)
	p["listeners"] = property{"PLAINTEXT://" + bound, origin}
	p["advertised.listeners"] = property{"PLAINTEXT://" + public, cmp.Or(publicPort.origin, publicHost.origin, origin)}
	for _, name := range []string{"host.name", "port", "advertised.host.name", "advertised.port"} {
		delete(p, name)
	}
}

// brokerOrigins lists the origins of the properties that only a broker has.
func (p properties) brokerOrigins() []string {
	var origins []string
	for _, name := range p.names() {
		if isBrokerProperty(name) || strings.HasPrefix(p[name].origin, "KAFKA_CFG_") {
			origins = append(origins, p[name].origin)
		}
	}
	return origins
}
