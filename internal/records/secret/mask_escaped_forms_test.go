package secret

import (
	"slices"
	"testing"
)

func TestCommonEscapedFormsArePatterns(t *testing.T) {
	all := patterns(`p@ss w/o"r&d<é`)
	for _, form := range []string{`p%40ss%20w%2Fo%22r%26d%3C%C3%A9`, `p%40ss%20w/o%22r%26d%3C%C3%A9`, `p@ss w/o\"r&d<\u00e9`} {
		if !slices.Contains(all, form) {
			t.Errorf("%s is not among %q", form, all)
		}
	}
}
