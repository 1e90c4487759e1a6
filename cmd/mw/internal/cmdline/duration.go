package cmdline

import (
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/urfave/cli/v2"
)

// ParseDuration parses the value of a duration flag; see [notation.ParseDuration].
func ParseDuration(text string) (time.Duration, error) { return notation.ParseDuration(text) }

// A DurationFlag is a cli flag whose value is parsed by ParseDuration.
type DurationFlag struct{ *cli.DurationFlag }

func (f DurationFlag) String() string { return FlagHelp(f) }

// Apply adds the flag to set and initializes it from its environment variable.
func (f DurationFlag) Apply(set *flag.FlagSet) error {
	value := durationValue{f.Value}
	for _, name := range f.EnvVars {
		text := os.Getenv(name)
		if text == "" {
			continue
		}
		// The error uses urfave/cli's wording, so that a pattern in usageErrors matches it.
		if err := value.Set(text); err != nil {
			return fmt.Errorf("could not parse %q as duration value from environment variable %q for flag %s: %w", text, name, f.Name, err)
		}
		f.HasBeenSet = true
	}
	for _, name := range f.Names() {
		set.Var(&value, name, f.Usage)
	}
	return nil
}

// durationValue is the flag.Value of a DurationFlag. [cli.Context.Duration] parses its String form.
type durationValue struct{ d time.Duration }

func (v *durationValue) String() string { return v.d.String() }
func (v *durationValue) Get() any       { return v.d }

func (v *durationValue) Set(text string) (err error) {
	v.d, err = ParseDuration(text)
	return err
}

// DurationArg formats a duration without trailing zero units: 10m instead of 10m0s.
func DurationArg(d time.Duration) string { return zeroUnits().ReplaceAllString(d.String(), "$1") }

var zeroUnits = lazyregexp.New(`([hm])0[ms](0s)?$`)
