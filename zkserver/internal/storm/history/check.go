package history

import "fmt"

// A Violation is a breach of a consistency guarantee.
type Violation struct {
	Check string // name of the check, as listed in the package documentation
	Text  string
}

// Error returns the check's name and the description.
func (v Violation) Error() string { return v.Check + ": " + v.Text }

func violation(check, format string, args ...any) Violation {
	return Violation{check, fmt.Sprintf(format, args...)}
}

// Check runs all checks on a history and returns the violations.
func Check(ops []Op) []Violation {
	var all []Violation
	for _, check := range []func([]Op) []Violation{Registers, Zxids, Sessions, Sequences, Ephemerals, Remains, Lives, Leases, Watches} {
		all = append(all, check(ops)...)
	}
	return all
}
