package cmdline

import (
	"flag"
	"os"
	"strconv"

	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/urfave/cli/v2"
)

// Apply adds the flag to set. In a task option, 010 means 10, whereas package flag would read it as octal.
func (f *namedFlag) Apply(set *flag.FlagSet) error {
	number, ok := f.shownFlag.(*cli.IntFlag)
	if !ok || option.Find(number.Name).Type != option.Number {
		return f.shownFlag.Apply(set)
	}
	for _, variable := range number.EnvVars {
		if _, err := strconv.Atoi(os.Getenv(variable)); err == nil {
			number.Base = 10 // urfave/cli applies the base only to the variable.
		}
	}
	if err := number.Apply(set); err != nil {
		return err
	}
	for _, name := range f.names {
		added := set.Lookup(name)
		added.Value = decimalValue{added.Value.(flag.Getter)}
	}
	return nil
}

// A decimalValue is an integer flag's value that is parsed by [option.ParseNumber].
type decimalValue struct{ flag.Getter }

func (v decimalValue) Set(text string) error {
	if n, err := option.ParseNumber(text); err == nil {
		text = strconv.FormatInt(n, 10)
	}
	return v.Getter.Set(text)
}

// String also works for the zero value, as package flag requires.
func (v decimalValue) String() string {
	if v.Getter == nil {
		return "0"
	}
	return v.Getter.String()
}
