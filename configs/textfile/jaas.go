package textfile

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const (
	jaasQuotedPattern = `"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'`
	jaasKeyPattern    = `([\w.$*[:^ascii:]-]+|"[^"\\]+")` // Java needs the quotes for a name such as user_ann@example.com
	jaasOptionPattern = jaasKeyPattern + `\s*=\s*(?:` + jaasQuotedPattern + `|([^\s;"']+))`
)

var (
	jaasEntry   = regexp.MustCompile(`^[\w.$]+\s+\w+\b(?:\s*` + jaasOptionPattern + `)*\s*;?$`)
	jaasSection = regexp.MustCompile(`([\w.$-]+)\s*\{((?:` + jaasQuotedPattern + `|[^"'{}])*)\}\s*;?`)
	jaasModule  = regexp.MustCompile(`(?:` + jaasQuotedPattern + `|[^"';])+`)
	jaasOption  = regexp.MustCompile(jaasOptionPattern)
	jaasEscape  = regexp.MustCompile(`\\([0-3]?[0-7]{1,2}|.)`)
	jaasComment = regexp.MustCompile(`(` + jaasQuotedPattern + `)|(?s:/\*.*?\*/)|//.*`) // group 1 is a string, which has no comments
)

// JAASOptions returns the options of a JAAS entry with a single login module.
func JAASOptions(entry string) (map[string]string, error) {
	entry = strings.TrimSpace(jaasComment.ReplaceAllString(entry, "$1 "))
	if entry != "" && !jaasEntry.MatchString(entry) {
		return nil, errors.New(`sasl.jaas.config is not of the form MODULE required username="NAME" password="PASSWORD";`)
	}
	options := map[string]string{}
	for _, m := range jaasOption.FindAllStringSubmatch(entry, -1) {
		options[strings.Trim(m[1], `"`)] = jaasEscape.ReplaceAllStringFunc(m[2]+m[3], jaasUnescape) + m[4]
	}
	return options, nil
}

// jaasUnescape decodes one escape sequence as Java's StreamTokenizer does.
func jaasUnescape(escape string) string {
	if n, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}

// JAASSections splits a JAAS file into the entries of each section, for JAASOptions. Its errors do not quote the file.
func JAASSections(text string) (map[string][]string, error) {
	text = jaasComment.ReplaceAllString(text, "$1 ")
	if strings.TrimSpace(jaasSection.ReplaceAllString(text, "")) != "" {
		return nil, errors.New(`it is not of the form KafkaServer { MODULE required OPTION="VALUE"; };`)
	}
	sections := map[string][]string{}
	for _, section := range jaasSection.FindAllStringSubmatch(text, -1) {
		name := section[1]
		if _, repeated := sections[name]; repeated {
			return nil, fmt.Errorf("it has the section %s twice", name)
		}
		sections[name] = jaasModule.FindAllString(strings.TrimSpace(section[2]), -1)
	}
	return sections, nil
}
