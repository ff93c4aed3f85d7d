package configs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Import converts a Kafka server.properties file to the text of a valid configuration file, by the same rules as LoadNode.
// overrides, by key, take precedence and are included. The warnings name the properties that have no counterpart.
func Import(path string, overrides map[string]string) (text []byte, warnings []ValidationError, err error) {
	props, err := readProperties(path)
	if err != nil {
		return nil, nil, ValidationErrors{{File: path, Text: readErrorText(err)}}
	}
	if len(props.brokerOrigins()) == 0 {
		return nil, nil, ValidationErrors{{File: path, Text: "contains no Kafka broker properties, such as node.id or listeners"}}
	}
	hostname, err := os.Hostname()
	if err != nil {
		return nil, nil, fmt.Errorf("host name: %w", err)
	}
	in := &input{flags: overrides}
	cfg, src, err := in.load(translate(in, props, hostname, nil), FromFlag)
	if err != nil {
		return nil, nil, err
	}
	if warnings = src.warnings; HoldsKafkaData(cfg.Node.DataDir) {
		warnings = append(warnings, src.errorAt(keyDataDir, "holds Apache Kafka's data; change it to an empty directory"))
	}
	text, err = encodeFile(cfg, src)
	return text, warnings, err
}

// encodeFile writes every setting that has a source other than the built-in defaults.
func encodeFile(cfg *Config, src *Sources) ([]byte, error) {
	values := map[string]any{}
	for _, s := range src.All() {
		if s.Where == "" {
			continue
		}
		value := lookup(reflect.ValueOf(*cfg), strings.Split(s.Key.Name, ".")).Interface()
		if _, hasUnit := value.(fmt.Stringer); hasUnit {
			value = s.Value
			if n, err := strconv.ParseInt(s.Value, 10, 64); err == nil {
				value = n
			}
		}
		nest(values, s.Key.Name, value)
	}
	var out bytes.Buffer
	enc := yaml.NewEncoder(&out)
	enc.SetIndent(2)
	err := errors.Join(enc.Encode(values), enc.Close())
	return out.Bytes(), err
}

var propertyLine = regexp.MustCompile(`(?m)^[ \t]*[a-z][a-z0-9._-]*[ \t]*=`)

// propertiesError explains an invalid configuration file that is really a server.properties; for other files it returns nil.
func propertiesError(path string, text []byte) ValidationErrors {
	if props, err := parseProperties(text); err == nil && propertyLine.Match(text) && len(props.brokerOrigins()) > 0 {
		return ValidationErrors{{File: path,
			Text: "this is Kafka's properties format, not YAML; convert it with cordwood config import " + path + counterparts(props)}}
	}
	return nil
}
