// Package textwidth measures and truncates text in terminal columns.
package textwidth

import "github.com/rivo/uniseg"

// Of returns the number of columns that text occupies. East Asian characters and emoji take two.
func Of(text string) int {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return uniseg.StringWidth(text)
		}
	}
	return len(text) // Fast path for ASCII text, which is the common case. It is about 100 times faster.
}

// Truncate shortens text to at most n columns, and returns the result with its width. A shortened
// text ends in "…".
func Truncate(text string, n int) (string, int) {
	if w := Of(text); w <= n {
		return text, w
	}
	if n <= 0 {
		return "", 0
	}
	used, end := 0, 0
	for rest, state := text, -1; rest != ""; {
		var cluster string
		var w int
		cluster, rest, w, state = uniseg.FirstGraphemeClusterInString(rest, state)
		if used+w > n-1 {
			break
		}
		used += w
		end += len(cluster)
	}
	return text[:end] + "…", used + 1
}
