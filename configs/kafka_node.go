package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"cordwood/configs/textfile"
)

// imageConfigFiles are where users mount a server.properties in Kafka's images. Variables override its values.
var imageConfigFiles = []string{
	"/etc/kafka/docker/server.properties", "/etc/kafka/server.properties", "/etc/kafka/kraft/server.properties",
	"/opt/kafka/config/server.properties", "/opt/kafka/config/kraft/server.properties",
	"/mnt/shared/config/server.properties", "/opt/bitnami/kafka/config/server.properties", bitnamiConfigFile,
}

// bitnamiConfigFile makes Bitnami's image ignore all variables. Either side of a conflict may be the secure one, so it is an error.
const bitnamiConfigFile = "/bitnami/kafka/config/server.properties"

// serverStartFile holds the properties that kafka-server-start got in the image cordwood:kafka. They override the variables.
const serverStartFile = "/tmp/kafka-server-start.properties"

// LoadNode is Load for a node on this machine. It also translates the variables of Kafka's container images, unless the node
// has a configuration file or data that predates the translation, and it rejects a data directory of Apache Kafka. It writes
// nothing: a caller that starts the node must first create Sources.TranslationMarker.
func LoadNode(path string, flags map[string]string, environ []string) (*Config, *Sources, error) {
	hostname, err := os.Hostname()
	if err != nil {
		return nil, nil, fmt.Errorf("host name: %w", err)
	}
	return machine{hostname: hostname}.load(readInput(path, flags, environ))
}

// TranslationMarker returns the file whose existence makes later starts translate Kafka's variables too, or "" if none were
// translated.
func (s *Sources) TranslationMarker() string { return s.marker }

func (m machine) load(in *input) (*Config, *Sources, error) {
	t, warnings := m.translation(in)
	cfg, src, err := in.load(t, FromEnvironment)
	if err != nil {
		return nil, nil, err
	}
	dir := cfg.Node.DataDir
	if m.holdsKafkaData(dir) || t != nil && !m.translated(dir) && m.has(dir, "meta.properties") {
		return nil, nil, ValidationErrors{src.errorAt(keyDataDir, dir+" holds Apache Kafka's data, which Cordwood cannot take over. "+
			"Nothing was changed; use an empty directory or a new volume")}
	}
	src.warnings = append(src.warnings, warnings...)
	if t != nil {
		src.marker = filepath.Join(dir, translationMarker)
	}
	return cfg, src, nil
}

// translation returns the translation to apply. Without one, it may return a warning that says why.
func (m machine) translation(in *input) (*translation, []ValidationError) {
	props, errs := m.properties(kafkaVariables(in.environ))
	origins, mounted, ownDir := props.brokerOrigins(), m.mountedDataDirs(), in.get(keyDataDir)
	hostname := m.hostname
	switch {
	case len(origins) > 0 || len(errs) > 0:
	case m.inKafkaImage():
		origins = []string{"Kafka's defaults"}
		if props["zookeeper.connect"].value == "" {
			hostname = "localhost"
		}
	default:
		onlyVolume := m.inImage() && len(mounted) > 0 && !in.given(keyDataDir)
		if !onlyVolume && (in.path != "" || !m.translated(ownDir)) {
			return nil, ignoredTopics(props)
		}
		origins, hostname = mounted, "localhost" // what Apache's image advertises without variables
	}
	if m.inKafkaImage() {
		props.replaceHostAndPort()
	}
	t := translate(in, props, hostname, func(file string) ([]byte, error) { return textfile.Read(m.path(file)) })
	t.errs = append(t.errs, errs...)
	t.chooseDataDir(m, mounted)
	var reason string
	switch {
	case m.translated(ownDir) || m.translated(t.get(keyDataDir)) && !m.holdsCordwoodData(ownDir):
		return t, nil
	case in.path != "" && !m.inKafkaImage():
		reason = "the node has a configuration file, " + in.path
	case m.holdsUntranslatedData(ownDir):
		reason = ownDir + " holds data of a node that was not configured by Kafka variables"
	default:
		return t, nil
	}
	return nil, []ValidationError{{Origin: strings.Join(origins, ", "), Text: "ignored, because " + reason + counterparts(props)}}
}

// ignoredTopics warns of KAFKA_CREATE_TOPICS on a node that translates nothing. Alone, it must not change the node's listeners.
func ignoredTopics(props properties) []ValidationError {
	p, set := props[createTopicsProperty]
	if !set {
		return nil
	}
	text := "ignored, because no other Kafka variable is set; set " + keyAndVariable(keyCreateTopics)
	return []ValidationError{{Origin: p.origin, Text: text}}
}

// properties merges the mounted files and the variables.
func (m machine) properties(variables properties) (all properties, errs ValidationErrors) {
	all = properties{}
	if !m.inImage() {
		return variables, nil
	}
	for _, file := range imageConfigFiles {
		props, err := readProperties(m.path(file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, ValidationError{File: file, Text: readErrorText(err)})
		}
		for _, name := range props.names() {
			if v, set := variables[name]; set && file == bitnamiConfigFile && v.value != props[name].value {
				errs = append(errs, ValidationError{Origin: v.origin, Text: "contradicts " + name + " in " + file + "; remove one of them"})
			}
		}
		maps.Copy(all, props)
	}
	maps.Copy(all, variables)
	if m.inKafkaImage() {
		props, err := readProperties(m.path(serverStartFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, ValidationError{File: serverStartFile, Text: readErrorText(err)})
		}
		maps.Copy(all, props)
	}
	return all, errs
}

func readProperties(path string) (properties, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseProperties(text)
}

// counterparts returns the end of a message that names the key of each property.
func counterparts(props properties) string {
	var pairs []string
	for _, m := range kafkaMappings {
		if p, ok := props[m.property]; ok {
			pairs = append(pairs, m.key+" for "+p.origin)
		}
	}
	if p, ok := props[createTopicsProperty]; ok {
		pairs = append(pairs, keyCreateTopics+" for "+p.origin)
	}
	if len(pairs) == 0 {
		return ""
	}
	return ". Cordwood's settings are " + strings.Join(pairs, ", ")
}
