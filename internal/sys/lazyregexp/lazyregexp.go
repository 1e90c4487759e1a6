// Package lazyregexp compiles regular expressions on first use. Compiling all of mw's expressions
// at startup would take longer than most commands run.
//
//	var days = lazyregexp.New(`[0-9.]+d`)
//	…
//	days().MatchString(text)
package lazyregexp

import (
	"regexp"
	"sync"
)

// New returns a function that compiles expr on its first call and returns the result. The function
// is safe for concurrent use. Like [regexp.MustCompile], it panics if expr is invalid.
func New(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
