package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	accessScenarios["17-logins-plain"] = saslPlain
	accessScenarios["17-logins-again"] = saslReauthentication
}

func handshake(mechanism string) *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = mechanism
	return req
}

func saslAuthenticateRequest(token string) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.SASLAuthBytes = []byte(token)
	return req
}

func versions() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "oracle", "1"
	return req
}

// keepSASLVersions keeps only the APIs of SASL.
func keepSASLVersions(resp kmsg.Response) {
	a := resp.(*kmsg.ApiVersionsResponse)
	a.ApiKeys = slices.DeleteFunc(a.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey != 17 && k.ApiKey != 36 })
	a.FinalizedFeatures, a.SupportedFeatures = nil, nil
}

// normalizeSessionLifetime replaces how long a SASL session lasts by whether it ends.
func normalizeSessionLifetime(resp kmsg.Response) {
	a := resp.(*kmsg.SASLAuthenticateResponse)
	a.SessionLifetimeMillis = clampToOne(a.SessionLifetimeMillis)
}

// saslPlain authenticates with PLAIN, and does so in the wrong order.
func saslPlain(r *run) {
	r.node()
	r.unordered("SupportedMechanisms")
	r.addr, r.wait = r.saslAddr, 3*time.Second
	r.reconnect()
	r.query("a question before the login", 1, brokersOnly(1))
	r.reconnect()
	r.query("versions before the login", 4, versions(), keepSASLVersions)
	r.query("a question after versions", 1, brokersOnly(1))
	r.reconnect()
	r.query("credentials without a handshake", 2, saslAuthenticateRequest("\x00alice\x00alice"))
	for v := int16(0); v <= 1; v++ {
		for _, m := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "GSSAPI", "plain", ""} {
			r.reconnect()
			r.query(fmt.Sprintf("a handshake for %q, v%d", m, v), v, handshake(m))
		}
	}
	r.reconnect()
	r.query("a handshake for an unknown mechanism", 1, handshake("NOPE"))
	r.query("then one for a known mechanism", 1, handshake("PLAIN"))
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("a second handshake instead of credentials", 1, handshake("PLAIN"))
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("a question instead of credentials", 1, brokersOnly(1))
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("versions instead of credentials", 4, versions(), keepSASLVersions)
	for v := int16(0); v <= 2; v++ {
		r.reconnect()
		r.requestUnrecorded(1, handshake("PLAIN"))
		r.query(fmt.Sprintf("the right password, v%d", v), v, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
		r.query(fmt.Sprintf("a question after the login, v%d", v), 1, brokersOnly(1))
		r.query(fmt.Sprintf("credentials after the login, v%d", v), v, saslAuthenticateRequest("\x00alice\x00alice"))
		r.query(fmt.Sprintf("a question after credentials too many, v%d", v), 1, brokersOnly(1))
	}
	for _, t := range []struct{ step, token string }{
		{"a wrong password", "\x00alice\x00bob"}, {"an unknown user", "\x00missing\x00missing"}, {"an empty password", "\x00alice\x00"},
		{"an empty user", "\x00\x00alice"}, {"no zero byte", "alice"},
		{"one zero byte", "alice\x00alice"}, {"three zero bytes", "\x00alice\x00alice\x00"},
		{"no bytes at all", ""}, {"to act as oneself", "alice\x00alice\x00alice"}, {"to act as another", "bob\x00alice\x00alice"},
		{"a user in capitals", "\x00ALICE\x00alice"},
	} {
		r.reconnect()
		r.requestUnrecorded(1, handshake("PLAIN"))
		r.query(t.step, 2, saslAuthenticateRequest(t.token), normalizeSessionLifetime)
		r.query(t.step+", then a question", 1, brokersOnly(1))
	}
	r.reconnect()
	r.requestUnrecorded(0, handshake("PLAIN"))
	r.raw("after a handshake of v0: bare credentials", []byte("\x00alice\x00alice"), nil)
	r.query("after a handshake of v0: a question", 1, brokersOnly(1))
	r.reconnect()
	r.requestUnrecorded(0, handshake("PLAIN"))
	r.raw("after a handshake of v0: bare credentials with a wrong password", []byte("\x00alice\x00bob"), nil)
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.raw("after a handshake of v1: bare credentials", []byte("\x00alice\x00alice"), nil)
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.requestUnrecorded(2, saslAuthenticateRequest("\x00alice\x00alice"))
	r.query("a handshake after the login", 1, handshake("PLAIN"))
	r.query("a login as another user", 2, saslAuthenticateRequest("\x00bob\x00bob"), normalizeSessionLifetime)
	r.query("a question after that", 1, brokersOnly(1))
}

// saslReauthentication authenticates again on a connection whose SASL session lasts four seconds.
func saslReauthentication(r *run) {
	r.node()
	r.unordered("SupportedMechanisms")
	r.addr, r.wait = r.shortSessionAddr, 5*time.Second
	authenticate := func() {
		r.reconnect()
		r.requestUnrecorded(1, handshake("PLAIN"))
		r.requestUnrecorded(2, saslAuthenticateRequest("\x00alice\x00alice"))
	}
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("a login that ends", 2, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
	r.query("a login that ends, then a question", 1, brokersOnly(1))
	r.reconnect()
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("a login that ends, v0 does not say so", 0, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
	authenticate()
	r.query("a handshake at once", 1, handshake("PLAIN"))
	r.query("the same user at once", 2, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
	r.query("another handshake within a second", 1, handshake("PLAIN"))
	authenticate()
	r.advanceTime(2500 * time.Millisecond)
	r.query("a handshake in time", 1, handshake("PLAIN"))
	r.query("a question between the handshake and the login", 1, brokersOnly(1))
	authenticate()
	r.advanceTime(2500 * time.Millisecond)
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("the same user again", 2, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
	r.advanceTime(2500 * time.Millisecond)
	r.query("a question after the first login would have ended", 1, brokersOnly(1))
	authenticate()
	r.advanceTime(2500 * time.Millisecond)
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("another user", 2, saslAuthenticateRequest("\x00bob\x00bob"), normalizeSessionLifetime)
	r.query("another user, then a question", 1, brokersOnly(1))
	authenticate()
	r.advanceTime(2500 * time.Millisecond)
	r.query("another mechanism", 1, handshake("SCRAM-SHA-256"))
	authenticate()
	r.advanceTime(2500 * time.Millisecond)
	r.requestUnrecorded(1, handshake("PLAIN"))
	r.query("a wrong password", 2, saslAuthenticateRequest("\x00alice\x00bob"), normalizeSessionLifetime)
	r.query("a wrong password, then a question", 1, brokersOnly(1))
	authenticate()
	r.advanceTime(5 * time.Second)
	r.query("a question after the login ended", 1, brokersOnly(1))
	authenticate()
	r.advanceTime(5 * time.Second)
	r.query("a handshake after the login ended", 1, handshake("PLAIN"))
	r.query("a login after the login ended", 2, saslAuthenticateRequest("\x00alice\x00alice"), normalizeSessionLifetime)
	authenticate()
	r.advanceTime(5 * time.Second)
	r.query("versions after the login ended", 4, versions())
}
