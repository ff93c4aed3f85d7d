package configs

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

const keyRoles = "node.roles"

// The values of node.roles.
const (
	bothRoles          = "broker,controller"
	controllerOnly     = "controller"
	brokerOnly         = "broker"
	fallbackController = "broker,fallback-controller"
)

var nodeRoles = []string{bothRoles, controllerOnly, brokerOnly, fallbackController}

// canonicalRoles spells a list of roles as nodeRoles does.
func canonicalRoles(list string) string {
	roles := commaList(strings.ToLower(list))
	slices.Sort(roles)
	return strings.Join(slices.Compact(roles), ",")
}

// roles translates process.roles. Existing clusters rely on the votes of nodes with process.roles=broker.
func (t *translation) roles(p property) {
	switch canonicalRoles(p.value) {
	case controllerOnly:
		t.set(keyRoles, controllerOnly, p.origin)
	case brokerOnly:
		t.set(keyRoles, fallbackController, p.origin)
	}
}

// addInterBrokerListener gives a dedicated controller the listener on which it receives heartbeats. Kafka's has only the controller
// listener, whose port Raft takes.
func (t *translation) addInterBrokerListener(name, host string, bound endpoints, origin string) {
	e := endpoint{port: strconv.Itoa(bound.freePort(9092))}
	if len(bound) > 0 {
		e.host = bound[0].host // no more exposed than the controller listener
	}
	if !isWildcard(e.host) {
		host = e.host
	}
	t.listeners = []string{name}
	t.set("listeners."+name+".bind", e.bind(), origin)
	t.set("listeners."+name+".advertise", net.JoinHostPort(host, e.port), origin)
	t.secureListener(name, name)
	t.warn(origin, "this controller also opens the listener %s on port %s; inter.broker.listener.name and its security settings "+
		"must be those of the brokers", strings.ToUpper(name), e.port)
}
