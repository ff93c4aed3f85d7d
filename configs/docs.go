package configs

import (
	_ "embed" // for the sample file
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

//go:embed cordwood.yaml
var sample []byte

// docs returns what each key and section means: the comments of the sample file, by dotted name.
var docs = sync.OnceValue(func() map[string]string {
	var doc yaml.Node
	if err := yaml.Unmarshal(sample, &doc); err != nil {
		panic(err) // the first test finds it
	}
	out := map[string]string{}
	addDocs(out, "", doc.Content[0])
	return out
})

func addDocs(out map[string]string, prefix string, mapping *yaml.Node) {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		key, value := mapping.Content[i], mapping.Content[i+1]
		var words []string
		for line := range strings.Lines(key.HeadComment) {
			words = append(words, strings.Fields(strings.TrimPrefix(line, "#"))...)
		}
		out[prefix+key.Value] = strings.Join(words, " ")
		if value.Kind == yaml.MappingNode {
			addDocs(out, prefix+key.Value+".", value)
		}
	}
}
