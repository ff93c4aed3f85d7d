package mirror

import (
	"cmp"
	"context"
	"strconv"

	"cordwood/fsm/metadata"
)

const allowEveryone = "allow.everyone.if.no.acl.found"

// clientSetting is a broker config that clients rely on.
type clientSetting struct {
	name, key string // in Kafka, and in Cordwood's configuration
	breaks    func(source, target string) bool
	effect    string
}

var clientSettings = []clientSetting{
	{metadata.SettingAutoCreate, "topics.auto_create", lostFeature, "producers of a new topic fail"},
	{"num.partitions", "topics.partitions", func(source, target string) bool { return source != target }, "new topics get another size"},
	{"message.max.bytes", "topics.max_message_bytes", lowerLimit, "new topics reject large batches"},
	{"transaction.max.timeout.ms", "transactions.timeout_max", lowerLimit, "producers with a longer transaction.timeout.ms fail"},
	{"transactional.id.expiration.ms", "transactions.id_expiration", lowerLimit, "idle transactional producers expire sooner"},
}

func lostFeature(source, target string) bool { return source == "true" && target != "true" }

func lowerLimit(source, target string) bool {
	there, sourceErr := strconv.ParseInt(source, 10, 64)
	here, targetErr := strconv.ParseInt(target, 10, 64)
	return cmp.Or(sourceErr, targetErr) != nil || here < there
}

// addBrokerConfigs compares the broker configs that clients rely on. It returns the source's.
func (v *inventory) addBrokerConfigs(ctx context.Context) map[string]string {
	const kind = "broker-config"
	source, sourceErr := v.Source.BrokerValues(ctx)
	target, targetErr := v.Target.BrokerValues(ctx)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		v.add(kind, "", VerdictFailed, "they need DescribeConfigs on both clusters: %v", err)
		return source
	}
	for _, s := range clientSettings {
		switch there, here := source[s.name], target[s.name]; {
		case there == here:
			v.add(kind, s.name, VerdictEqual, "")
		case there == "":
			v.add(kind, s.name, VerdictNotComparable, "the source does not report it")
		case s.breaks(there, here):
			v.add(kind, s.name, VerdictDifferent, "%s in the source and %s here, so %s: set %s", there, here, s.effect, s.key)
		default:
			v.add(kind, s.name, VerdictEqual, "%s here allows all that %s in the source does", here, there)
		}
	}
	if mayAllowEveryone(source) && target[allowEveryone] != "true" {
		v.add(kind, allowEveryone, VerdictFailed, "the source sets it, and may hide its value; if that is true, clients of resources "+
			"without ACLs need access.allow_everyone_if_no_acl_found here; if it is false, pass --ignore to verify")
	}
	return source
}

// mayAllowEveryone reports whether a resource without ACLs may be open to all. Kafka lists the config only if it is set, and withholds
// the value.
func mayAllowEveryone(brokerConfigs map[string]string) bool {
	value, set := brokerConfigs[allowEveryone]
	return set && value != "false"
}
