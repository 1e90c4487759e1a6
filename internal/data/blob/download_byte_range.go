package blob

import (
	"strconv"
	"strings"
)

// parseRange parses a Range header with one range of bytes, for a content of the given size; see
// RFC 9110, section 14.1.2. It returns false for any other header. If the range is not satisfiable,
// first is greater than last.
func parseRange(header string, size int64) (first, last int64, ok bool) {
	text, isBytes := strings.CutPrefix(header, "bytes=")
	from, to, hasDash := strings.Cut(strings.TrimSpace(text), "-")
	a, errFrom := strconv.ParseUint(from, 10, 63)
	b, errTo := strconv.ParseUint(to, 10, 63)
	switch {
	case !isBytes || !hasDash:
	case from == "" && errTo == nil:
		return max(0, size-int64(b)), size - 1, true
	case errFrom == nil && to == "":
		return int64(a), size - 1, true
	case errFrom == nil && errTo == nil && a <= b:
		return int64(a), min(int64(b), size-1), true
	}
	return 0, 0, false
}
