package notation

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// A Glob is a pattern for paths below a directory. Each segment has the syntax of [path.Match], except that **
// matches any number of segments.
type Glob []string

// ParseGlob parses a pattern such as reports/**/*.csv.
func ParseGlob(pattern string) (Glob, error) {
	g := Glob(strings.Split(path.Clean(pattern), "/"))
	if pattern == "" || path.IsAbs(pattern) || slices.Contains(strings.Split(pattern, "/"), "..") {
		return nil, fmt.Errorf(`the pattern %.80q must be a relative path without ".."`, pattern)
	}
	for _, segment := range g {
		if _, err := path.Match(segment, ""); err != nil {
			return nil, fmt.Errorf(`the pattern %.80q is malformed: write \[ and \\ for these characters`, pattern)
		}
	}
	if g[0] == "." {
		return Glob{"*"}, nil
	}
	return g, nil
}

// Matches reports whether the pattern matches a clean relative path.
func (g Glob) Matches(name string) bool {
	segments := strings.Split(name, "/")
	matches := make([]bool, len(segments)+1) // matches[n]: the pattern so far matches the first n segments
	matches[0] = true
	for _, part := range g {
		next := make([]bool, len(matches))
		for n := range next {
			if part == "**" {
				next[n] = matches[n] || n > 0 && next[n-1]
			} else if n > 0 && matches[n-1] {
				next[n], _ = path.Match(part, segments[n-1]) // ParseGlob has checked the syntax.
			}
		}
		matches = next
	}
	return matches[len(segments)]
}

var globQuoter = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// QuoteGlob returns the pattern that matches only the given text.
func QuoteGlob(text string) string { return globQuoter.Replace(text) }
