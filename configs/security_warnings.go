package configs

import (
	"net/url"
	"slices"
	"strings"
)

// SecurityWarnings lists the security settings that protect less than they appear to. They are not errors, because earlier releases
// accepted them and some are steps of a rolling change.
func SecurityWarnings(cfg *Config, src *Sources) []ValidationError {
	c := &checker{cfg: cfg, src: src}
	for key, t := range cfg.tlsSections() {
		if t.ClientCAFile != "" && t.ClientAuth == "none" {
			c.errorf(key+".client_ca_file", "has no effect: no client certificate is checked while %s.client_auth is none", key)
		}
	}
	bearer := false
	for name, l := range cfg.Listeners {
		bearer = bearer || slices.Contains(l.Login.Mechanisms, "OAUTHBEARER")
		if l.Login.Lifetime != 0 && len(l.Login.Mechanisms) == 0 {
			c.errorf("listeners."+name+".login.lifetime", "has no effect without login.mechanisms")
		}
	}
	if cfg.Access.Tokens.Keys != "" && !bearer {
		c.errorf("access.tokens.keys", "has no effect: no listener has OAUTHBEARER in login.mechanisms")
	} else if u, err := url.Parse(cfg.Access.Tokens.Keys); err == nil && u.Scheme == "http" && !isLoopback(u.Hostname()) {
		c.errorf("access.tokens.keys", "is fetched without TLS: anyone who can alter that traffic can authenticate as any user")
	}
	if cfg.Access.AllowIfNoACL && cfg.Access.Mode != "off" {
		c.errorf("access.allow_everyone_if_no_acl_found", "opens resources without ACLs to everyone: until the cluster has one, any client "+
			"can change users and ACLs")
	}
	for _, p := range cfg.Access.SuperUsers {
		if !strings.HasPrefix(p, "User:") {
			c.errorf("access.super_users", "%q matches no client: principals start with User:", p)
		}
	}
	if l, key := cfg.Listeners[cfg.InterBrokerListener], "listeners."+cfg.InterBrokerListener; !cfg.Cluster.TLS.Required() {
		if l.TLS.On() {
			c.errorf(key+".tls.cert_file", "is not enforced: this listener also accepts plaintext until cluster.tls.mode is require")
		}
		if len(l.Login.Mechanisms) > 0 && !c.hasClusterSecret() {
			c.errorf(key+".login.mechanisms", "is not enforced: plaintext clients count as nodes until cluster.tls.mode is require")
		}
	}
	slices.SortFunc(c.errs, func(a, b ValidationError) int { return strings.Compare(a.Text, b.Text) })
	return c.errs
}
