package configs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParsesDeclaredTopics(t *testing.T) {
	topics, invalid := Topics{Create: "orders:3:1, state : 1 : 2 : Compact,\nplain,both:::compact+delete,some:-1:3,orders:3:1,"}.Declared()
	require.Empty(t, invalid)
	require.Equal(t, []DeclaredTopic{
		{"orders", 3, 1, ""}, {"state", 1, 2, "compact"}, {"plain", -1, -1, ""}, {"both", -1, -1, "compact,delete"}, {"some", -1, 3, ""},
	}, topics)
}

func TestInvalidDeclaredTopicDoesNotAffectOthers(t *testing.T) {
	for entry, want := range map[string]string{
		"a:x:1":         `"x" is not a number of partitions`,
		"a:0":           `"0" is not a number of partitions`,
		"a:1:40000":     `"40000" is not a number of replicas`,
		"a:1:1:shred":   `"shred" is not delete, compact or compact+delete`,
		"a:1:1 b:1:1":   "too many fields",
		":1:1":          "a topic's name has",
		"a/b:1:1":       "a topic's name has",
		"delete":        "write compact+delete",
		"first:2:1":     "an earlier entry has the same name",
		"a:1:1:compact": "",
	} {
		topics, invalid := Topics{Create: "first:1:1," + entry + ",last:1:1"}.Declared()
		if want == "" {
			require.Empty(t, invalid)
			continue
		}
		require.Equal(t, []DeclaredTopic{{"first", 1, 1, ""}, {"last", 1, 1, ""}}, topics, entry)
		require.Len(t, invalid, 1, entry)
		require.ErrorContains(t, invalid[0], want)
	}
}

func TestReadsTopicsToCreate(t *testing.T) {
	const want = "topics.create=a:1:1:compact+delete,b:2:1"
	variables := func(topics, separator string) kafkaCase {
		return kafkaCase{env: kafkaBasics, want: want,
			variables: []string{"KAFKA_CREATE_TOPICS=" + topics, "KAFKA_CREATE_TOPICS_SEPARATOR=" + separator}}
	}
	runKafkaCases(t, map[string]kafkaCase{
		"commas":          variables("a:1:1:compact+delete, b:2:1,", ""),
		"quotes":          variables(`"a:1:1:compact+delete,b:2:1"`, ""),
		"semicolon":       variables("a:1:1:compact,delete;b:2:1", ";"),
		"space":           variables("a:1:1:compact,delete b:2:1", " "),
		"quoted line end": variables("a:1:1:compact,delete\r\nb:2:1\r\n", "$'\n'"),
		"escape":          variables("a:1:1:compact,delete\nb:2:1", `$'\n'`),
		"YAML list":       {yaml: `topics: {create: ["a:1:1:compact,delete", "b:2:1"]}`, want: want, untranslated: true},
		"own variable":    {env: "CORDWOOD_TOPICS_CREATE=a:1:1:compact+delete,b:2:1", want: want, untranslated: true},
		"own key wins": {env: kafkaBasics + "KAFKA_CREATE_TOPICS=a CORDWOOD_TOPICS_CREATE=b", want: "topics.create=b",
			warning: "KAFKA_CREATE_TOPICS: is overridden by topics.create"},
		"invalid key":      {yaml: "topics: {create: [a:x]}", fault: `topics.create: "a:x": "x" is not a number of partitions`},
		"invalid variable": {env: kafkaBasics + "KAFKA_CREATE_TOPICS=a:x,b", warning: `KAFKA_CREATE_TOPICS: skips "a:x"`},
		"only variable":    {env: "KAFKA_CREATE_TOPICS=a", untranslated: true, warning: "set topics.create"},
		"Kafka image":      {env: "KAFKA_CREATE_TOPICS=a", files: kafkaImageMarker, want: "topics.create=a"},
	})
}

// FuzzDeclaredTopics checks that every entry is either reported or valid, whatever the separator.
func FuzzDeclaredTopics(f *testing.F) {
	f.Add("orders:3:1,state:1:1:compact", "")
	f.Add("a:1:1:compact,delete\nb::2\n:\n", `$'\n'`)
	f.Fuzz(func(t *testing.T, list, separators string) {
		value := joinTopics(splitTopics(list, separators))
		topics, invalid := Topics{Create: value}.Declared()
		require.Equal(t, value == "", len(topics)+len(invalid) == 0)
		for _, topic := range topics {
			require.Regexp(t, topicName, topic.Name)
			require.True(t, topic.Partitions > 0 || topic.Partitions == -1, topic)
			require.True(t, topic.Replicas > 0 || topic.Replicas == -1, topic)
			require.True(t, strings.Contains(list, topic.Name), topic)
		}
	})
}
