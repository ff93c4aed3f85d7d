package configs

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	keyCreateTopics = "topics.create"
	// createTopicsProperty and separatorProperty are wurstmeister's KAFKA_CREATE_TOPICS and KAFKA_CREATE_TOPICS_SEPARATOR.
	createTopicsProperty = "create.topics"
	separatorProperty    = "create.topics.separator"
)

var (
	topicName       = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)
	cleanupPolicies = []string{"delete", "compact", "compact,delete", "delete,compact"}
)

// A DeclaredTopic is an entry of topics.create.
type DeclaredTopic struct {
	Name          string
	Partitions    int32  // -1 for the default
	Replicas      int16  // -1 for the default
	CleanupPolicy string // "" for the default
}

// Declared parses Create. It returns the valid entries, each topic once, and an error for each of the others.
func (t Topics) Declared() (topics []DeclaredTopic, invalid []error) {
	byName := map[string]DeclaredTopic{}
	for _, entry := range commaList(strings.ReplaceAll(t.Create, "\n", ",")) {
		topic, err := parseDeclaredTopic(entry)
		earlier, repeated := byName[topic.Name]
		switch {
		case err != nil:
			invalid = append(invalid, fmt.Errorf("%q: %w", entry, err))
		case !repeated:
			byName[topic.Name] = topic
			topics = append(topics, topic)
		case earlier != topic:
			invalid = append(invalid, fmt.Errorf("%q: an earlier entry has the same name and other values", entry))
		}
	}
	return topics, invalid
}

// parseDeclaredTopic parses name:partitions:replicas:cleanup.policy. Every field after the name may be empty or missing.
func parseDeclaredTopic(entry string) (DeclaredTopic, error) {
	var fields [4]string
	given := strings.Split(entry, ":")
	if len(given) > len(fields) {
		return DeclaredTopic{}, errors.New("too many fields; write name:partitions:replicas:cleanup.policy")
	}
	for i, field := range given {
		fields[i] = strings.TrimSpace(field)
	}
	name, policy := fields[0], strings.ReplaceAll(strings.ToLower(fields[3]), "+", ",")
	partitions, partitionsValid := countOrDefault(fields[1], 32)
	replicas, replicasValid := countOrDefault(fields[2], 16)
	var err error
	switch {
	case len(given) == 1 && slices.Contains(cleanupPolicies, name):
		err = errors.New("this is a cleanup policy, and a comma separates topics; write compact+delete")
	case !topicName.MatchString(name) || name == "." || name == "..":
		err = errors.New("a topic's name has 1 to 249 letters, digits, dots, dashes and underscores")
	case !partitionsValid:
		err = fmt.Errorf("%q is not a number of partitions; write name:partitions:replicas:cleanup.policy", fields[1])
	case !replicasValid:
		err = fmt.Errorf("%q is not a number of replicas; write name:partitions:replicas:cleanup.policy", fields[2])
	case policy != "" && !slices.Contains(cleanupPolicies, policy):
		err = fmt.Errorf("%q is not delete, compact or compact+delete", fields[3])
	}
	return DeclaredTopic{Name: name, Partitions: int32(partitions), Replicas: int16(replicas), CleanupPolicy: policy}, err
}

// countOrDefault parses a positive integer of the given size. An empty field and -1 both give -1.
func countOrDefault(field string, bits int) (n int64, valid bool) {
	if field == "" {
		return -1, true
	}
	n, err := strconv.ParseInt(field, 10, bits)
	return n, err == nil && (n > 0 || n == -1)
}

// declaredTopics rejects invalid entries. Those of KAFKA_CREATE_TOPICS do not stop a node, as in wurstmeister's image: they are
// warnings here, and errors in the node's log.
func (c *checker) declaredTopics() {
	_, invalid := c.cfg.Topics.Declared()
	origin := c.src.Of(keyCreateTopics).Where
	for _, err := range invalid {
		if strings.HasPrefix(origin, "KAFKA_") {
			c.src.warnings = append(c.src.warnings, ValidationError{Origin: origin, Text: "skips " + err.Error()})
		} else {
			c.errorf(keyCreateTopics, "%v", err)
		}
	}
}

// createTopics translates KAFKA_CREATE_TOPICS.
func (t *translation) createTopics() {
	topics, separators := t.take(createTopicsProperty), t.take(separatorProperty)
	switch {
	case topics.value == "":
	case t.own.given(keyCreateTopics):
		t.warn(topics.origin, "is overridden by %s", keyCreateTopics)
	default:
		t.set(keyCreateTopics, joinTopics(splitTopics(topics.value, separators.value)), topics.origin)
	}
}

var shellEscapes = strings.NewReplacer(`\n`, "\n", `\t`, "\t")

// splitTopics splits at each character of separators, as a shell's IFS does; the default is a comma. It also splits at line ends, and
// at the quotes that compose's NAME="value" leaves in a value.
func splitTopics(list, separators string) []string {
	if separators == "" {
		separators = ","
	}
	separators = shellEscapes.Replace(separators) + "\n\"'"
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(separators, r) })
}

// joinTopics returns the value of topics.create. A comma inside an entry, as in compact,delete, becomes a plus.
func joinTopics(entries []string) string {
	var list []string
	for _, entry := range entries {
		if parts := commaList(entry); len(parts) > 0 {
			list = append(list, strings.Join(parts, "+"))
		}
	}
	return strings.Join(list, ",")
}
