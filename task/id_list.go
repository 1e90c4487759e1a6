package task

import (
	"strconv"
	"strings"
)

// An IDList is a compact and comparable list of tasks. It holds numbers and ranges, as in "41,45-48".
type IDList string

// NewIDList returns a list of the given tasks in the same order. It omits invalid IDs.
func NewIDList(ids ...ID) IDList {
	var parts []string
	var first, last Seq
	for _, id := range ids {
		n, ok := ParseSeq(string(id))
		if !ok {
			continue
		}
		text := strconv.FormatUint(uint64(n), 10)
		if len(parts) > 0 && n > last && n-last == 1 {
			parts[len(parts)-1] = strconv.FormatUint(uint64(first), 10) + "-" + text
		} else {
			parts, first = append(parts, text), n
		}
		last = n
	}
	return IDList(strings.Join(parts, ","))
}

// IDs returns the first [MaxAfter] tasks of the list. It ignores malformed entries.
func (l IDList) IDs() (ids []ID) {
	if l == "" {
		return nil
	}
	for part := range strings.SplitSeq(string(l), ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 32)
		last, lastErr := strconv.ParseUint(to, 10, 32)
		if firstErr != nil || lastErr != nil {
			continue
		}
		for n := first; n <= last && len(ids) < MaxAfter; n++ {
			ids = append(ids, Seq(n).TaskID())
		}
	}
	return ids
}
