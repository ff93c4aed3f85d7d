package access

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// patternIndex counts the ACLs of all principals by resource pattern.
type patternIndex struct {
	counts        map[resourcePattern]int
	prefixLengths []int // distinct, ascending
}

type resourcePattern struct {
	resource
	prefixed bool
}

// Covers reports whether any ACL applies to a resource, whatever its principal, host, operation and permission.
func (r *Rules) Covers(kind kmsg.ACLResourceType, name string) bool {
	if r == nil {
		return false
	}
	has := func(name string, prefixed bool) bool {
		return r.patterns.counts[resourcePattern{resource{kind, name}, prefixed}] > 0
	}
	return has(name, false) || has(AnyName, false) ||
		slices.ContainsFunc(r.patterns.prefixLengths, func(n int) bool { return n <= len(name) && has(name[:n], true) })
}

func (x *patternIndex) clone() patternIndex { return patternIndex{counts: maps.Clone(x.counts)} }

// add changes the count of a rule's pattern by n. indexPrefixLengths must follow.
func (x *patternIndex) add(rule *Rule, n int) {
	if x.counts == nil {
		x.counts = map[resourcePattern]int{}
	}
	key := resourcePattern{resource{rule.Kind, rule.Name}, rule.Pattern == kmsg.ACLResourcePatternTypePrefixed}
	if x.counts[key] += n; x.counts[key] == 0 {
		delete(x.counts, key)
	}
}

func (x *patternIndex) indexPrefixLengths() {
	x.prefixLengths = nil
	for key := range x.counts {
		if !key.prefixed {
			continue
		}
		if i, found := slices.BinarySearch(x.prefixLengths, len(key.name)); !found {
			x.prefixLengths = slices.Insert(x.prefixLengths, i, len(key.name))
		}
	}
}
