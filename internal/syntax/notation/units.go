package notation

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// This file parses durations and sizes as users write them in flags, workflow files and API
// requests.

var plainNumber = lazyregexp.New(`^[+-]?[0-9.]+$`)

// ParseDuration is [time.ParseDuration] with two extensions: days, as in 1d12h, and a plain number
// of seconds, as sleep and flock accept.
func ParseDuration(text string) (time.Duration, error) {
	if plainNumber().MatchString(text) {
		text += "s"
	}
	return time.ParseDuration(DaysAsHours(text))
}

// ParseRange parses a range of durations such as 1s..10m. A single duration is both ends of the range.
func ParseRange(text string) (first, last time.Duration, ok bool) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, err1 := ParseDuration(from)
	last, err2 := ParseDuration(to)
	return first, last, err1 == nil && err2 == nil && first <= last
}

// ParseSize parses a whole number with the suffix K, M, G or T, which are powers of 1,024. A size
// that would overflow is clamped.
func ParseSize(text string) (bytes int64, ok bool) {
	digits := strings.TrimRight(text, "KMGT")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || len(text) != len(digits)+1 {
		return 0, false
	}
	unit := int64(1) << (10 * (1 + strings.Index("KMGT", text[len(digits):])))
	return max(min(n, math.MaxInt64/unit), math.MinInt64/unit) * unit, true
}
