package main

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/api"
	"cordwood/transport/api/apitest"
	"cordwood/transport/login"
)

const recordedAccessResponses = "../testdata/kafka-4.4.0/answers-access"

// testUserCommands creates the test users. Hashing their passwords takes longer than a scenario, so all nodes share the commands.
var testUserCommands = sync.OnceValues(func() (commands []*metadata.AlterUsers, err error) {
	for _, name := range testUsers() {
		cmd, err := api.NewUser(name, name, false)
		if err != nil {
			return nil, err
		}
		commands = append(commands, cmd)
	}
	return commands, nil
})

// startAccessNode starts one node as the Kafka that gave the recorded responses: without SASL clients are a super user, and listeners
// "login" and "short" require one. Passwords are equal to the names. skip moves the clock by which SASL sessions end.
func startAccessNode(t *testing.T, users []*metadata.AlterUsers) (s *transport.Server, skip func(time.Duration)) {
	t.Helper()
	c := apitest.New(t, 1)
	var skipped atomic.Int64
	c.Handlers = api.New(c.Handlers.Deps, api.Options{Now: func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }})
	var listeners []transport.Listener
	at := map[string]metadata.Endpoint{}
	for _, name := range []string{"external", "login", "short"} {
		listeners = append(listeners, transport.Listener{Name: name, Bind: "127.0.0.1:0", Login: name != "external"})
		at[name] = metadata.Endpoint{Host: "localhost", Port: 19092}
	}
	c.StartAt(1, at)
	node := &c.Handlers.Node
	mechanisms := []string{login.Plain, login.SHA256, login.SHA512} // those of the recorded Kafka
	node.Logins = map[string]api.LoginPolicy{
		"login": {Mechanisms: mechanisms}, "short": {Mechanisms: mechanisms, Lifetime: 4 * time.Second},
	}
	node.Access = api.AccessPolicy{Mode: api.AccessEnforce, Super: []string{access.Anonymous}}
	c.Handlers.Login = login.NewChecker(func() login.Users { return c.Image() }, nil)
	for _, cmd := range users {
		if res, err := c.Propose(context.Background(), cmd); err != nil || res.Err != nil || res.Items[0] != nil {
			t.Fatal("no user", cmd.Users[0].Name, err, res)
		}
	}
	return serve(t, c, listeners...), func(d time.Duration) { skipped.Add(int64(d)) }
}

// Each scenario has a node of its own, because it changes the access rules of everybody.
func TestSASLAndACLsEqualThoseOfARealKafka(t *testing.T) {
	t.Parallel()
	for _, n := range chosen(accessScenarios, "") {
		t.Run(n, func(t *testing.T) {
			t.Parallel()
			users, err := testUserCommands()
			if err != nil {
				t.Fatal(err)
			}
			if n == listsUsers {
				users = nil
			}
			s, skip := startAccessNode(t, users)
			to := destination{addr: s.Addr("external").String(), saslAddr: s.Addr("login").String(), shortSessionAddr: s.Addr("short").String()}
			r := to.run(n)
			r.advanceClock = skip
			compareScenario(t, r, accessScenarios[n], recordedAccessResponses)
		})
	}
}
