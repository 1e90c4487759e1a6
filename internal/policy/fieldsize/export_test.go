package fieldsize

import (
	"maps"
	"slices"
)

// LimitsOf returns the limits of a field in bytes, which are 0 for content.
func LimitsOf(field string) (value, key int, ok bool) {
	r, ok := table()[field]
	return r.value.bytes, r.key.bytes, ok
}

// Fields returns the fields that have a rule.
func Fields() []string { return slices.Sorted(maps.Keys(table())) }
