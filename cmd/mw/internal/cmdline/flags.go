package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

func FlagByName(flags []cli.Flag, name string) cli.Flag {
	i := slices.IndexFunc(flags, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
	if i < 0 {
		return nil
	}
	return UnwrapFlag(flags[i])
}

// FindFlag finds a flag of the command or of those above it, nil if there is none.
func FindFlag(c *cli.Context, name string) cli.Flag {
	for _, at := range c.Lineage() {
		if at.Command == nil {
			continue
		}
		if f := FlagByName(at.Command.Flags, name); f != nil {
			return f
		}
	}
	return nil
}

func TakesValue(flags []cli.Flag, name string) bool {
	f, ok := FlagByName(flags, name).(cli.DocGenerationFlag)
	return ok && f.TakesValue()
}

func VisibleFlags(flags []cli.Flag) (shown []cli.Flag) {
	for _, f := range flags {
		if v, ok := f.(cli.VisibleFlag); !ok || v.IsVisible() {
			shown = append(shown, f)
		}
	}
	return shown
}

func OwnFlags(flags []cli.Flag) []cli.Flag {
	return slices.DeleteFunc(slices.Clone(flags), IsGlobal)
}

// FlagHelp shows a flag as "--name, -n VALUE", a tab, and what it is for.
func FlagHelp(f cli.Flag) string {
	doc, ok := f.(cli.DocGenerationFlag)
	if !ok {
		return ""
	}
	names := make([]string, len(f.Names()))
	for i, name := range f.Names() {
		names[i] = "--" + name
		if len(name) == 1 {
			names[i] = "-" + name
		}
	}
	if list, ok := f.(ListFlag); ok && list.Short != "" {
		names = append(names, "-"+list.Short)
	}
	usage := doc.GetUsage()
	value := ""
	if _, after, ok := strings.Cut(usage, "`"); ok {
		value, _, _ = strings.Cut(after, "`")
		usage = strings.ReplaceAll(usage, "`", "")
		value = " " + value
	}
	if def := doc.GetDefaultText(); doc.TakesValue() && def != "" && def != `""` {
		usage += fmt.Sprintf(" (default: %s)", strings.Trim(def, `"`))
	}
	if vars := doc.GetEnvVars(); len(vars) > 0 {
		usage += " [$" + strings.TrimSuffix(vars[0], emptyMark) + "]"
	}
	return strings.Join(names, ", ") + value + "\t" + usage
}

// A namedFlag is a flag that has its names ready. Flags of cli make theirs anew whenever they are asked, with a
// regular expression, and before cli runs a command it asks them as often as the square of their number.
//
// NB: cli does not see whether such a flag is Required, nor its Action. Ours have neither.
type namedFlag struct {
	shownFlag
	names []string
}

// A shownFlag is a flag of cli without its category, by which cli would sort the flags at each start.
type shownFlag interface {
	cli.DocGenerationFlag
	cli.VisibleFlag
}

func (f *namedFlag) Names() []string { return f.names }

// CacheFlagNames makes a namedFlag of each flag that is no list: cli has to find out by itself what a list is.
func CacheFlagNames(flags []cli.Flag) []cli.Flag {
	for i, f := range flags {
		if shown, ok := f.(shownFlag); ok && !IsListFlag(f) {
			flags[i] = &namedFlag{shown, flagNames(f)}
		}
	}
	return flags
}

// UnwrapFlag returns the flag of which a namedFlag was made. Its type says what value it takes.
func UnwrapFlag(f cli.Flag) cli.Flag {
	if n, ok := f.(*namedFlag); ok {
		return n.shownFlag
	}
	return f
}

// flagNames is f.Names(), without the regular expression.
func flagNames(f cli.Flag) []string {
	switch f := f.(type) {
	case *cli.StringFlag:
		return append([]string{f.Name}, f.Aliases...)
	case *cli.StringSliceFlag:
		return append([]string{f.Name}, f.Aliases...)
	case *cli.BoolFlag:
		return append([]string{f.Name}, f.Aliases...)
	case *cli.IntFlag:
		return append([]string{f.Name}, f.Aliases...)
	}
	return f.Names()
}

// A ListFlag is a flag that may be given many times, by its name and by a short
// one in any order. Of a slice flag with an alias cli takes only one of the
// names in a command line, and copies what it got by way of JSON, which changes
// what is not UTF-8. So it is two flags, of one list.
type ListFlag struct {
	*cli.StringSliceFlag
	names []string // its only one, ready as that of a namedFlag
	Short string   // for the help; "" if it has none
}

func newListFlag(f *cli.StringSliceFlag, short string) ListFlag {
	return ListFlag{f, []string{f.Name}, short}
}

func (f ListFlag) String() string { return FlagHelp(f) }

func (f ListFlag) Names() []string { return f.names }

// splitLists makes a ListFlag of each slice flag, and a hidden one of its alias if it has one.
func splitLists(flags []cli.Flag) []cli.Flag {
	var hidden []cli.Flag
	for i, f := range flags {
		list, ok := f.(*cli.StringSliceFlag)
		if !ok {
			continue
		}
		short := ""
		if len(list.Aliases) == 1 {
			short = list.Aliases[0]
			list.Aliases, list.Destination = nil, cli.NewStringSlice()
			hidden = append(hidden, newListFlag(&cli.StringSliceFlag{Name: short, Destination: list.Destination, KeepSpace: list.KeepSpace, Hidden: true}, ""))
		}
		flags[i] = newListFlag(list, short)
	}
	return append(flags, hidden...)
}

func IsListFlag(f cli.Flag) bool {
	switch f.(type) {
	case *cli.StringSliceFlag, ListFlag:
		return true
	}
	return false
}
