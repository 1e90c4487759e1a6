package notation

import (
	"fmt"
	"strconv"
	"strings"
)

// This file converts between lists of host names and Slurm's range syntax, as in
// node[01-04,07],gpu1.

// MaxHosts is the maximum number of names in a list.
const MaxHosts = 65536

// ExpandHosts returns the names in a list, in order. Commas or white space separate the entries.
func ExpandHosts(list string) (hosts []string, err error) {
	inRange := false
	for _, entry := range strings.FieldsFunc(strings.Map(func(r rune) rune {
		if inRange = r == '[' || inRange && r != ']'; r == ',' && !inRange {
			return ' '
		}
		return r
	}, list), func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' }) {
		if hosts, err = expand(hosts, "", entry); err != nil {
			return nil, fmt.Errorf("invalid host list %.60q: %w", list, err)
		}
	}
	return hosts, nil
}

var errSyntax = fmt.Errorf("want at most %d names, written as in node[01-04,07],gpu1", MaxHosts)

// expand appends the names that start with the prefix and continue with the pattern.
func expand(hosts []string, prefix, pattern string) ([]string, error) {
	before, rest, hasRange := strings.Cut(pattern, "[")
	ranges, after, closed := strings.Cut(rest, "]")
	switch {
	case len(hosts) >= MaxHosts || len(prefix)+len(before) > 255 || hasRange != closed || strings.Contains(before, "]"):
		return nil, errSyntax
	case !hasRange:
		return append(hosts, prefix+before), nil
	}
	for part := range strings.SplitSeq(ranges, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 63)
		last, err2 := strconv.ParseUint(to, 10, 63)
		if err1 != nil || err2 != nil || first > last || len(from) > 20 {
			return nil, errSyntax
		}
		for n := first; n <= last; n++ {
			if hosts, err1 = expand(hosts, fmt.Sprintf("%s%s%0*d", prefix, before, len(from), n), after); err1 != nil {
				return nil, err1
			}
		}
	}
	return hosts, nil
}

// CompressHosts is the inverse of [ExpandHosts]. It merges adjacent names that differ only in a final number.
func CompressHosts(hosts []string) string {
	var entries []string
	for len(hosts) > 0 {
		prefix, digits := split(hosts[0])
		var numbers []string
		for _, host := range hosts {
			p, d := split(host)
			if p != prefix || d == "" || digits == "" {
				break
			}
			numbers = append(numbers, d)
		}
		if len(numbers) < 2 {
			entries, hosts = append(entries, hosts[0]), hosts[1:]
			continue
		}
		entries, hosts = append(entries, prefix+"["+joinRanges(numbers)+"]"), hosts[len(numbers):]
	}
	return strings.Join(entries, ",")
}

// split separates a name's final number from its prefix. A very long number stays in the prefix.
func split(host string) (prefix, digits string) {
	if prefix = strings.TrimRight(host, "0123456789"); len(host)-len(prefix) > 9 {
		return host, ""
	}
	return prefix, host[len(prefix):]
}

func joinRanges(numbers []string) string {
	var ranges []string
	for len(numbers) > 0 {
		first, _ := strconv.Atoi(numbers[0])
		n := 1
		for n < len(numbers) && numbers[n] == fmt.Sprintf("%0*d", len(numbers[0]), first+n) {
			n++
		}
		text := numbers[0]
		if n > 1 {
			text += "-" + numbers[n-1]
		}
		ranges, numbers = append(ranges, text), numbers[n:]
	}
	return strings.Join(ranges, ",")
}
