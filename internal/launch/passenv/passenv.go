// Package passenv selects the variables of a worker's environment that "mw worker --pass-env" passes to commands.
package passenv

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// Defaults lists the variables that commands inherit without a pattern. Patterns do not select them, because
// the worker adapts them to a command's account and container.
var Defaults = []string{"PATH", "HOME", "LANG", "USER", "TMPDIR"}

var (
	validPattern = lazyregexp.New(`^[\w.*][\w.*-]*$`)

	// credential matches an API token, an attempt token, a join token or the text of an access file or authority.
	// Scripts keep them in variables with any name.
	credential = lazyregexp.New(`\bmw[ta]_[\w-]{32}|\bmwjoin_(server|worker)_|\bmw (access|authority) \d`)
)

// Check returns an error if a pattern is malformed, or names a variable that [Select] withholds. A pattern is a
// name in which * matches any text.
func Check(patterns, environ []string) error {
	for _, pattern := range patterns {
		name, _, hasValue := strings.Cut(pattern, "=")
		isCredential := func(entry string) bool {
			value, isNamed := strings.CutPrefix(entry, name+"=")
			return isNamed && credential().MatchString(value)
		}
		switch {
		case hasValue: // The value may be a password, so the error omits it.
			return fmt.Errorf("%q must not have a value; set the variable in the worker's environment", name)
		case !validPattern().MatchString(name):
			return fmt.Errorf("%q is not a variable's name or a pattern such as 'AWS_*'; the only wildcard is *", name)
		case isReserved(name):
			return fmt.Errorf("%s is reserved for the worker's own settings and credentials; give tasks theirs with --env or --secret", name)
		case slices.ContainsFunc(environ, isCredential):
			return fmt.Errorf("%s holds an mw token or access file, which a worker never passes on; give tasks a token with --secret", name)
		}
	}
	return nil
}

// Select returns the entries of environ whose names match a pattern, except for mw's settings and credentials.
func Select(patterns, environ []string) (selected []string) {
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		matches := func(pattern string) bool {
			ok, _ := path.Match(pattern, name)
			return ok
		}
		if slices.ContainsFunc(patterns, matches) && !slices.Contains(Defaults, name) && !isReserved(name) && !credential().MatchString(value) {
			selected = append(selected, entry)
		}
	}
	return selected
}

// isReserved reports whether a variable belongs to the worker. It covers every MW_ variable, so that a new
// credential is withheld by default. systemd's variables lead to the unit's credentials and control its state.
func isReserved(name string) bool {
	return strings.HasPrefix(name, "MW_") || name == "CREDENTIALS_DIRECTORY" || name == "NOTIFY_SOCKET"
}
