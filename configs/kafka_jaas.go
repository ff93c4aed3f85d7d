package configs

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"cordwood/configs/textfile"
)

// JAAS holds the credentials in a Kafka broker's entries for SASL PLAIN. They are no settings, so that nothing prints them.
type JAAS struct {
	Passwords map[string]string // by user
	// NodeSecret is the user and password with which brokers log in to each other. If it is set, it stands in for cluster.secret_file.
	NodeSecret string
}

// JAAS returns the credentials that LoadNode has translated, or nil.
func (s *Sources) JAAS() *JAAS { return s.jaas }

// hasClusterSecret reports whether nodes authenticate each other with a shared secret.
func (c *checker) hasClusterSecret() bool {
	return c.cfg.Cluster.SecretFile != "" || c.src.jaas != nil && c.src.jaas.NodeSecret != ""
}

var (
	jaasFileOption    = regexp.MustCompile(`-Djava\.security\.auth\.login\.config==?["']?(?:file:)?([^\s"']+)`)
	systemProperty    = regexp.MustCompile(`(?:^|\s)-D([^\s=]+)=(\S+)`)
	propertyReference = regexp.MustCompile(`\$\{[^{}]+\}`)
	providerReference = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
)

// plainLogin returns the options of a listener's PlainLoginModule, from where Kafka looks for them; nil if it has none.
func (t *translation) plainLogin(listener string) (options map[string]string, origin string) {
	if t.readFile == nil || t.listenerProperty(listener, "plain.sasl.server.callback.handler.class").value != "" {
		return nil, "" // a handler decides by itself who may log in
	}
	inline := t.listenerProperty(listener, "plain.sasl.jaas.config")
	if providerReference.MatchString(inline.value) {
		t.fail(inline.origin, "it refers to a config provider, which Cordwood does not run: write the value itself, or use a JAAS file")
	}
	entries, origin := []string{inline.value}, inline.origin
	if inline.value == "" {
		entries, origin = t.jaasFileEntries(listener)
	}
	i := slices.IndexFunc(entries, func(entry string) bool { return strings.Contains(entry, ".plain.PlainLoginModule") })
	if i < 0 {
		return nil, ""
	}
	options, err := textfile.JAASOptions(entries[i])
	if err != nil {
		t.fail(origin, `the entry of PlainLoginModule is not of the form MODULE required user_NAME="PASSWORD";`)
	}
	if inline.value == "" {
		t.expandSystemProperties(options, origin)
	}
	return options, origin
}

// expandSystemProperties replaces each ${NAME} in the options of a JAAS file, as Java does. Otherwise the reference would be the password.
func (t *translation) expandSystemProperties(options map[string]string, file string) {
	values := map[string]string{}
	for _, m := range systemProperty.FindAllStringSubmatch(t.props["opts"].value, -1) {
		values["${"+m[1]+"}"] = m[2]
	}
	for _, option := range slices.Sorted(maps.Keys(options)) {
		options[option] = propertyReference.ReplaceAllStringFunc(options[option], func(reference string) string {
			value, found := values[reference]
			if !found {
				t.fail(file, "%s refers to a ${NAME} that has no value: add -DNAME=VALUE to KAFKA_OPTS", option)
				return reference
			}
			return value
		})
	}
}

// jaasFileEntries returns a listener's section of the file that KAFKA_OPTS names.
func (t *translation) jaasFileEntries(listener string) (entries []string, file string) {
	named := jaasFileOption.FindStringSubmatch(t.props["opts"].value)
	if named == nil {
		return nil, ""
	}
	file = named[1]
	text, err := t.readFile(file)
	if err != nil {
		t.fail(file, "%s", readErrorText(err))
		return nil, file
	}
	sections, err := textfile.JAASSections(string(text))
	if err != nil {
		t.fail(file, "%v", err)
	}
	if own, found := sections[listener+".KafkaServer"]; found {
		return own, file
	}
	return sections["KafkaServer"], file
}

// plainUsers translates a SASL listener that has PLAIN users, unless Cordwood's own settings choose its mechanisms.
func (t *translation) plainUsers(key, listener string) {
	if t.own.given(key + ".login.mechanisms") {
		return
	}
	enabled := t.listenerProperty(listener, "sasl.enabled.mechanisms", "sasl.enabled.mechanisms")
	if !slices.Contains(commaList(enabled.value), "PLAIN") {
		return
	}
	options, origin := t.plainLogin(listener)
	passwords := map[string]string{}
	for option, password := range options {
		if user, found := strings.CutPrefix(option, "user_"); found && user != "" && password != "" { // PLAIN allows neither to be empty
			passwords[user] = password
		}
	}
	switch {
	case len(passwords) == 0:
		return
	case t.jaas.Passwords == nil:
		t.jaas.Passwords = passwords
		t.warn(origin, "its users are stored in the cluster: one that you remove here stays until cordwood user remove")
	case !maps.Equal(passwords, t.jaas.Passwords):
		t.fail(origin, weakerSecurity+"a user can log in on every SASL listener, and %s has other users than another; list the same in all",
			strings.ToUpper(listener))
	}
	t.set(key+".login.mechanisms", enabled.value, enabled.origin)
	if tls, _, protocolOrigin := t.protocol(listener); !tls {
		t.set(key+".login.without_tls", "true", protocolOrigin)
	}
}

// plainNodeSecret lets nodes authenticate with the credentials that Kafka's brokers use on a listener, unless they have another way.
func (t *translation) plainNodeSecret(listener string) {
	if t.jaas.NodeSecret != "" || t.own.given("cluster.secret_file") || t.own.given("cluster.tls.cert_file") {
		return
	}
	if options, _ := t.plainLogin(listener); options["username"] != "" && options["password"] != "" {
		t.jaas.NodeSecret = options["username"] + ":" + options["password"]
		t.take("sasl.mechanism.inter.broker.protocol", "sasl.mechanism.controller.protocol")
	}
}
