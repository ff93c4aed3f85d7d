package configs

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
)

// An endpoint is an entry of a listener list, NAME://host:port, or of a voter list, id@host:port. The name is in lower case.
type endpoint struct{ name, host, port string }

type endpoints []endpoint

func (l endpoints) named(name string) endpoint {
	for _, e := range l {
		if e.name == name {
			return e
		}
	}
	return endpoint{}
}

// freePort returns the first port from this one on that no endpoint has.
func (l endpoints) freePort(port int) int {
	for slices.ContainsFunc(l, func(e endpoint) bool { return e.port == strconv.Itoa(port) }) {
		port++
	}
	return port
}

func (e endpoint) bind() string { return net.JoinHostPort(cmp.Or(e.host, "0.0.0.0"), e.port) }

// The forms of endpoint lists.
const (
	listenerForm = "NAME://host:port"
	voterForm    = "id@host:port"
	addressForm  = "host:port"
)

func (t *translation) endpoints(p property, form string) (list endpoints) {
	separator := map[string]string{listenerForm: "://", voterForm: "@"}[form]
	for _, entry := range commaList(p.value) {
		name, address, _ := strings.Cut(entry, separator)
		name = strings.ToLower(name)
		host, port, why := splitAddress(address, true)
		switch {
		case why != "" || form == listenerForm && !listenerName.MatchString(name):
			t.fail(p.origin, "%q is not %s", entry, form)
		case list.named(name).name != "":
			t.fail(p.origin, "%q is listed twice", name)
		default:
			list = append(list, endpoint{name, host, port})
		}
	}
	return list
}

// network translates the listeners and the controller quorum. Raft takes the place of the controller listener.
func (t *translation) network() {
	boundBy, advertisedBy := t.take("listeners"), t.take("advertised.listeners")
	bound, advertised := t.endpoints(boundBy, listenerForm), t.endpoints(advertisedBy, listenerForm)
	if boundBy.value == "" { // as Confluent's image does
		boundBy = advertisedBy
		for _, e := range advertised {
			bound = append(bound, endpoint{e.name, "", e.port})
		}
	}
	t.controllers = commaList(strings.ToLower(t.take("controller.listener.names").value))
	q := t.readQuorum()
	if len(t.controllers) == 0 && len(q.voters) > 0 {
		t.controllers = []string{"controller"}
	}
	host := t.hostname
	if q.self.host != "" && !isLoopback(q.self.host) {
		host = q.self.host // unlike a container's host name, it survives re-creation
	}

	for _, e := range bound {
		if slices.Contains(t.controllers, e.name) {
			t.set("raft.bind", e.bind(), boundBy.origin)
			q.ownHosts = append(q.ownHosts, advertised.named(e.name).host, e.host)
			continue
		}
		public, origin := advertised.named(e.name), advertisedBy.origin
		if public.name == "" {
			public, origin = e, boundBy.origin
		}
		if isWildcard(public.host) {
			public.host = host
		}
		t.listeners = append(t.listeners, e.name)
		t.set("listeners."+e.name+".bind", e.bind(), boundBy.origin)
		t.set("listeners."+e.name+".advertise", net.JoinHostPort(public.host, public.port), origin)
		t.secureListener(e.name, e.name)
	}
	for _, e := range advertised {
		if bound.named(e.name).name == "" && !slices.Contains(t.controllers, e.name) {
			t.fail(advertisedBy.origin, "listener %s is not in %s", strings.ToUpper(e.name), boundBy.origin)
		}
	}

	interBroker := t.take("inter.broker.listener.name", "security.inter.broker.protocol")
	name := cmp.Or(strings.ToLower(interBroker.value), "plaintext")
	if len(t.listeners) == 0 && t.get(keyRoles) == controllerOnly {
		t.addInterBrokerListener(name, host, bound, t.settings[keyRoles].origin)
	}
	if len(t.listeners) == 0 { // Kafka's default listener has the address of our internal one
		t.listeners = []string{"internal"}
		old := t.take("advertised.host.name")
		t.set("listeners.internal.advertise", net.JoinHostPort(cmp.Or(old.value, host), portOf(t.get("listeners.internal.bind"))), old.origin)
		t.secureListener("internal", name)
	} else {
		if interBroker.value == "" && !slices.Contains(t.listeners, name) {
			name = t.listeners[0]
		}
		t.set("inter_broker_listener", name, cmp.Or(interBroker.origin, boundBy.origin))
	}
	for _, listener := range append(t.controllers, name) {
		t.secureCluster(listener)
	}
	_, hasControllerListener := t.settings["raft.bind"]
	t.placeRaft(q, bound, boundBy.origin)
	t.joinQuorum(q)
	t.restrictToLoopback("gossip")
	if !hasControllerListener {
		t.restrictToLoopback("raft")
	}
}

// restrictToLoopback keeps a port that Kafka would not open off the network, if it is advertised only to this machine.
func (t *translation) restrictToLoopback(section string) {
	key, advertise := section+".bind", section+".advertise"
	host, _, _ := splitAddress(t.get(advertise), false)
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if isLoopback(host) && !t.own.given(key) {
		t.settings[key] = property{net.JoinHostPort(host, portOf(t.get(key))), t.settings[advertise].origin}
	}
}

// quorum is what the properties say about the controllers.
type quorum struct {
	origin     string
	voters     endpoints // without names if they are bootstrap servers
	self       endpoint  // zero if this node is not known to be a voter
	controller bool      // process.roles has controller
	ownHosts   []string  // of the controller listener
}

func (t *translation) readQuorum() quorum {
	roles := t.take("process.roles")
	t.roles(roles)
	p, form := t.take("controller.quorum.voters"), voterForm
	if p.value == "" {
		p, form = t.take("controller.quorum.bootstrap.servers"), addressForm
	}
	if p.value == "" && strings.EqualFold(roles.value, "broker") && !t.own.given("cluster.join") {
		t.fail(roles.origin, "this broker names no controllers and would form its own cluster; set controller.quorum.voters")
	}
	q := quorum{origin: p.origin, voters: t.endpoints(p, form), controller: strings.Contains(strings.ToLower(roles.value), "controller")}
	for i := range q.voters {
		if isWildcard(q.voters[i].host) {
			q.voters[i].host = "localhost"
		}
	}
	q.self = q.voters.named(t.get("node.id"))
	return q
}

// placeRaft chooses Raft's port if there is no controller listener. Such brokers often serve clients on 9093.
func (t *translation) placeRaft(q quorum, bound endpoints, origin string) {
	port := bound.freePort(9093)
	t.set("raft.bind", endpoint{port: cmp.Or(q.self.port, strconv.Itoa(port))}.bind(), cmp.Or(q.origin, origin))
}

// joinQuorum derives cluster.join and this node's Raft and gossip addresses. A voter's gossip address must be spelled exactly
// as in cluster.join, or no cluster forms.
func (t *translation) joinQuorum(q quorum) {
	host, _, _ := splitAddress(t.get("listeners."+t.get("inter_broker_listener")+".advertise"), false)
	for _, v := range q.voters {
		if v.name == "" && q.controller && (v.host == host || v.host == t.hostname || isLoopback(v.host) || slices.Contains(q.ownHosts, v.host)) {
			q.self = v
		}
	}
	switch {
	case q.self.host != "":
		host = q.self.host
	case len(q.voters) == 0 && t.get("cluster.join") == "":
		host = "localhost"
		t.checkStandalone()
	case q.controller && len(q.voters) > 0 && !t.own.given("gossip.advertise"):
		t.fail(q.origin, "this node has the controller role but matches no entry; correct the list, or set %s",
			keyAndVariable("gossip.advertise"))
	}
	gossipPort := portOf(t.get("gossip.bind"))
	t.set("raft.advertise", net.JoinHostPort(host, cmp.Or(q.self.port, portOf(t.get("raft.bind")))), q.origin)
	t.set("gossip.advertise", net.JoinHostPort(host, gossipPort), q.origin)
	if n := len(q.voters); n >= 5 {
		t.set("raft.voters", strconv.Itoa(min(9, n-1+n%2)), q.origin)
	}
	if len(q.voters) == 0 || len(q.voters) == 1 && q.self.host != "" || t.own.given("cluster.join") {
		return
	}
	var join []string
	for _, v := range q.voters {
		address := net.JoinHostPort(v.host, gossipPort)
		if slices.Contains(join, address) {
			t.fail(q.origin, "voters that share the host %s each need their own gossip port and HTTP port: set gossip.bind, http.bind and %s",
				v.host, keyAndVariable("cluster.join"))
			return
		}
		join = append(join, address)
	}
	t.set("cluster.join", strings.Join(join, ","), q.origin)
}

// checkStandalone keeps the brokers of a ZooKeeper-based cluster, which name no peers, from each forming their own cluster.
func (t *translation) checkStandalone() {
	zookeeper := t.take("zookeeper.connect")
	if zookeeper.value == "" {
		return
	}
	for _, value := range []string{t.get("node.id"), t.props["default.replication.factor"].value,
		t.props["offsets.topic.replication.factor"].value} {
		if n, _ := strconv.Atoi(value); n > 1 && !t.own.given("cluster.join") {
			t.fail(zookeeper.origin, "Cordwood cannot find other brokers through ZooKeeper; set %s to host:7946 of every broker, "+
				"or to an empty value for a single node", keyAndVariable("cluster.join"))
			return
		}
	}
	t.warn(zookeeper.origin, "ZooKeeper is not used; this node forms a single-node cluster unless %s lists others",
		keyAndVariable("cluster.join"))
}

func portOf(address string) string {
	_, port, _ := splitAddress(address, true)
	return port
}
