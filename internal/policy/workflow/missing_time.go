package workflow

import "github.com/mwqueue/mw/internal/sys/lazyregexp"

var missingTimeTest = lazyregexp.New(`(^|[^\w.])scheduled\s*([!=]=\s*nil\b|\?[.?])|\bnil\s*[!=]=\s*scheduled\b`)

// TestsMissingTime reports whether a condition tests for a run without a scheduled time, which only version 1 has.
func TestsMissingTime(condition string) bool {
	return condition != "" && missingTimeTest().MatchString(condition)
}
