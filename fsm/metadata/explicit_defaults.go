package metadata

import (
	"maps"
	"slices"
)

// markExplicit returns the sorted names of Topic.ExplicitDefaults after a change. It does not modify names, which older images share.
func markExplicit(names []string, marks map[string]bool) []string {
	if len(marks) == 0 {
		return names
	}
	explicit := map[string]bool{}
	for _, name := range names {
		explicit[name] = true
	}
	maps.Copy(explicit, marks)
	maps.DeleteFunc(explicit, func(_ string, marked bool) bool { return !marked })
	return slices.Sorted(maps.Keys(explicit))
}
