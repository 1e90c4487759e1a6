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

// FindFlag returns the named flag of the current command or of a parent command, or nil.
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

// IfSet returns the value of a flag whose type is T, or nil if the flag is not set.
func IfSet[T any](c *cli.Context, name string) *T {
	if !c.IsSet(name) {
		return nil
	}
	return new(c.Value(name).(T))
}

func TakesValue(flags []cli.Flag, name string) bool {
	f, ok := FlagByName(flags, name).(cli.DocGenerationFlag)
	return ok && f.TakesValue()
}

func OwnFlags(flags []cli.Flag) []cli.Flag {
	return slices.DeleteFunc(slices.Clone(flags), IsGlobal)
}

// FlagHelp formats a flag for the help: "--name, -n VALUE", a tab, and the description.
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
	if def := doc.GetDefaultText(); def == "required" {
		usage += " (required)"
	} else if doc.TakesValue() && def != "" && def != `""` {
		if strings.HasPrefix(def, `"`) { // the library quotes a string flag's value, but a default text may end with a quotation
			def = strings.Trim(def, `"`)
		}
		usage += fmt.Sprintf(" (default: %s)", def)
	}
	if vars := doc.GetEnvVars(); len(vars) > 0 {
		usage += " [$" + strings.TrimSuffix(vars[0], emptyMark) + "]"
	}
	return strings.Join(names, ", ") + value + "\t" + usage
}

// A namedFlag wraps a flag and caches its names. urfave/cli's own flags recompute their names with
// a regular expression on every call, and the library makes a quadratic number of such calls before
// it runs a command.
//
// NB: the wrapper hides a flag's Required and Action fields from urfave/cli. mw uses neither.
type namedFlag struct {
	shownFlag
	names []string
}

// A shownFlag has the methods of a urfave/cli flag, except the one that returns its category. If
// that method were visible, the library would sort the flags by category at every start.
type shownFlag interface {
	cli.DocGenerationFlag
	cli.VisibleFlag
}

func (f *namedFlag) Names() []string { return f.names }

// CacheFlagNames wraps each flag in a namedFlag. List flags stay unwrapped, because urfave/cli
// recognizes them by type.
func CacheFlagNames(flags []cli.Flag) []cli.Flag {
	for i, f := range flags {
		if shown, ok := f.(shownFlag); ok && !IsListFlag(f) {
			flags[i] = &namedFlag{shown, flagNames(f)}
		}
	}
	return flags
}

// UnwrapFlag returns the flag inside a namedFlag, so that callers can inspect its type.
func UnwrapFlag(f cli.Flag) cli.Flag {
	if n, ok := f.(*namedFlag); ok {
		return n.shownFlag
	}
	return f
}

// flagNames returns the same result as f.Names(), without running a regular expression.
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

// A ListFlag is a repeatable flag whose long and short names can be mixed on one command line. To
// allow that, the short name is registered as a second, hidden flag that appends to the same list.
//
// The slice flag of urfave/cli rejects mixed names. It also copies values through JSON, which
// corrupts invalid UTF-8.
type ListFlag struct {
	*cli.StringSliceFlag
	names []string // the flag's single name, cached as in namedFlag
	Short string   // the short name to show in the help, or ""
}

func newListFlag(f *cli.StringSliceFlag, short string) ListFlag {
	return ListFlag{f, []string{f.Name}, short}
}

func (f ListFlag) String() string { return FlagHelp(f) }

func (f ListFlag) Names() []string { return f.names }

// splitLists converts each slice flag to a ListFlag, and adds a hidden ListFlag for its alias.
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
