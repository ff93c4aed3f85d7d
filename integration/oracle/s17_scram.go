package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() { accessScenarios["17-logins-scram"] = saslScram }

// A scram is one exchange of SCRAM from the client's side.
type scram struct {
	mechanism       int8   // 1 or 2, as the protocol counts them
	clientFirstBare string // the first message without its header
}

func (s scram) name() string { return []string{"", "SCRAM-SHA-256", "SCRAM-SHA-512"}[s.mechanism] }

func (s scram) hash() func() hash.Hash {
	if s.mechanism == 1 {
		return sha256.New
	}
	return sha512.New
}

func (s scram) salted(password string, salt []byte, iterations int) []byte {
	k, err := pbkdf2.Key(s.hash(), password, salt, iterations, s.hash()().Size())
	must(err)
	return k
}

func (s scram) mac(key []byte, text string) []byte {
	m := hmac.New(s.hash(), key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// clientFinal is the client's second message, and the signature that the server must give for it.
func (s scram) clientFinal(password, challenge string) (message, signature string) {
	f := map[string]string{}
	for _, part := range strings.Split(challenge, ",") {
		k, v, _ := strings.Cut(part, "=")
		f[k] = v
	}
	salt, _ := base64.StdEncoding.DecodeString(f["s"])
	var iterations int
	fmt.Sscan(f["i"], &iterations)
	if iterations < 1 {
		return "c=biws,r=x,p=x", ""
	}
	key := s.salted(password, salt, iterations)
	without := "c=biws,r=" + f["r"]
	text := s.clientFirstBare + "," + challenge + "," + without
	client := s.mac(key, "Client Key")
	h := s.hash()()
	h.Write(client)
	proof := s.mac(h.Sum(nil), text)
	for i := range proof {
		proof[i] ^= client[i]
	}
	return without + ",p=" + base64.StdEncoding.EncodeToString(proof),
		"v=" + base64.StdEncoding.EncodeToString(s.mac(s.mac(key, "Server Key"), text))
}

// normalizeScramMessage shows what a SCRAM response says as text, without the server's random nonce and salt.
func (r *run) normalizeScramMessage(signature string) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		a := resp.(*kmsg.SASLAuthenticateResponse)
		normalizeSessionLifetime(resp)
		text := string(a.SASLAuthBytes)
		if rest, ok := strings.CutPrefix(text, "r=oracle"); ok {
			_, rest, _ = strings.Cut(rest, ",")
			r.aliasValue("SASLAuthBytes", a.SASLAuthBytes, "r=(the client's nonce and more),"+rest)
		} else if signature != "" && text == signature {
			r.aliasValue("SASLAuthBytes", a.SASLAuthBytes, "v=(the right signature)")
		} else if text != "" {
			r.aliasValue("SASLAuthBytes", a.SASLAuthBytes, text)
		}
	}
}

// authenticateScram authenticates with SCRAM in two requests.
func (r *run) authenticateScram(step string, s scram, user, password string) {
	r.reconnect()
	r.requestUnrecorded(1, handshake(s.name()))
	s.clientFirstBare = "n=" + user + ",r=oracle"
	var challenge string
	r.query(step+": the first message", 2, saslAuthenticateRequest("n,,"+s.clientFirstBare), func(resp kmsg.Response) {
		challenge = string(resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes)
	}, r.normalizeScramMessage(""))
	message, signature := s.clientFinal(password, challenge)
	r.query(step+": the second message", 2, saslAuthenticateRequest(message), r.normalizeScramMessage(signature))
}

func saslScram(r *run) {
	r.node()
	admin := r.secondConn()
	for m := int8(1); m <= 2; m++ {
		admin.requestUnrecorded(0, upsertCredentialRequest("dora", m, 4096, "salt of dora", "secret"))
	}
	admin.barrier()
	r.addr, r.wait = r.saslAddr, 3*time.Second
	for m := int8(1); m <= 2; m++ {
		s := scram{mechanism: m}
		stepName := func(step string) string { return step + ", " + s.name() }
		r.authenticateScram(stepName("the right password"), s, "dora", "secret")
		r.query(stepName("a question after the login"), 1, brokersOnly(1))
		r.authenticateScram(stepName("a wrong password"), s, "dora", "wrong")
		r.query(stepName("a question after a wrong password"), 1, brokersOnly(1))
		r.authenticateScram(stepName("an unknown user"), s, "missing", "secret")
		r.authenticateScram(stepName("a user of PLAIN"), s, "alice", "alice")
		r.authenticateScram(stepName("an empty user"), s, "", "secret")
		for _, t := range []struct{ step, message string }{
			{"no header", "n=dora,r=oracle"}, {"a wish for channel binding", "p=tls-unique,,n=dora,r=oracle"},
			{"a client that could bind", "y,,n=dora,r=oracle"},
			{"to act as oneself", "n,a=dora,n=dora,r=oracle"}, {"to act as another", "n,a=alice,n=dora,r=oracle"}, {"no nonce", "n,,n=dora"},
			{"an extension", "n,,n=dora,r=oracle,x=1"}, {"a mandatory extension", "n,,m=x,n=dora,r=oracle"},
			{"nothing", ""}, {"credentials of PLAIN", "\x00dora\x00secret"},
		} {
			r.reconnect()
			r.requestUnrecorded(1, handshake(s.name()))
			r.query(stepName("a first message with "+t.step), 2, saslAuthenticateRequest(t.message), r.normalizeScramMessage(""))
		}
		r.reconnect()
		r.requestUnrecorded(1, handshake(s.name()))
		r.requestUnrecorded(2, saslAuthenticateRequest("n,,n=dora,r=oracle"))
		r.query(stepName("a second message with another nonce"), 2, saslAuthenticateRequest("c=biws,r=other,p=AAAA"),
			r.normalizeScramMessage(""))
		r.reconnect()
		r.requestUnrecorded(1, handshake(s.name()))
		r.requestUnrecorded(2, saslAuthenticateRequest("n,,n=dora,r=oracle"))
		r.query(stepName("the first message twice"), 2, saslAuthenticateRequest("n,,n=dora,r=oracle"), r.normalizeScramMessage(""))
	}
	for m := int8(1); m <= 2; m++ {
		admin.requestUnrecorded(0, deleteCredentialRequest("dora", m))
	}
	admin.barrier()
	r.authenticateScram("after the credentials were deleted", scram{mechanism: 1}, "dora", "secret")
}
