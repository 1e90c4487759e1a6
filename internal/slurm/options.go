package slurm

import (
	"fmt"
	"slices"
	"strings"
)

// Options holds a parsed command line.
type Options struct {
	Args   []string
	values map[string][]string // by long name
}

type optionSyntax struct {
	name         string
	spellings    []string // long names, and at most one letter
	takesValue   bool
	abbreviation string // selects the option even if other names start with it; may be empty
}

// ParseOptions parses arguments as getopt_long does: options may follow arguments, letters may be
// combined, and long names may be abbreviated.
//
// The syntax parameter lists the options, separated by white space. An entry such as "jobs|job|j="
// has the option's name, its other spellings, and a final = if the option takes a value.
func ParseOptions(syntax string, args []string) (Options, error) {
	var known []optionSyntax
	for entry := range strings.FieldsSeq(syntax + " help usage version|V") {
		names, takesValue := strings.CutSuffix(entry, "=")
		spellings := strings.Split(names, "|")
		known = append(known, optionSyntax{name: spellings[0], spellings: spellings, takesValue: takesValue})
	}
	return parseOptions(known, args)
}

func parseOptions(known []optionSyntax, args []string) (Options, error) {
	o := Options{values: make(map[string][]string)}
	for args = slices.Clone(args); len(args) > 0; {
		word := args[0]
		args = args[1:]
		var name, value string
		var attached bool
		isLong := strings.HasPrefix(word, "--")
		switch {
		case word == "--":
			o.Args = append(o.Args, args...)
			return o, nil
		case isLong:
			name, value, attached = strings.Cut(word[2:], "=")
		case len(word) > 1 && word[0] == '-':
			name, value, attached = word[1:2], word[2:], len(word) > 2
		default:
			o.Args = append(o.Args, word)
			continue
		}
		found, err := findOption(known, name, isLong)
		switch {
		case err != nil:
			return o, err
		case found.takesValue && !attached && len(args) == 0:
			return o, fmt.Errorf("option '%s' requires an argument", word)
		case found.takesValue && !attached:
			value, args = args[0], args[1:]
		case !found.takesValue && attached && (isLong || value[0] == '-'):
			return o, fmt.Errorf("option '--%s' does not allow an argument", found.name)
		case !found.takesValue && attached:
			value, args = "", append([]string{"-" + value}, args...)
		}
		o.values[found.name] = append(o.values[found.name], value)
	}
	return o, nil
}

func findOption(known []optionSyntax, name string, isLong bool) (optionSyntax, error) {
	var matches []optionSyntax
	for _, o := range known {
		if slices.Contains(o.spellings, name) && isLong == (len(name) > 1) {
			return o, nil
		}
		if isLong && name != "" && name == o.abbreviation {
			return o, nil
		}
		if isLong && name != "" && slices.ContainsFunc(o.spellings, func(s string) bool { return len(s) > 1 && strings.HasPrefix(s, name) }) {
			matches = append(matches, o)
		}
	}
	switch {
	case len(matches) == 1:
		return matches[0], nil
	case len(matches) > 1:
		return optionSyntax{}, fmt.Errorf("option '--%s' is ambiguous: it could be --%s or --%s", name, matches[0].name, matches[1].name)
	case isLong:
		return optionSyntax{}, fmt.Errorf("unknown or unsupported option '--%.40s'", name)
	}
	return optionSyntax{}, fmt.Errorf("unknown or unsupported option '-%s'", name)
}

// Has reports whether an option was given.
func (o Options) Has(name string) bool { return len(o.values[name]) > 0 }

// Value returns the last value of an option, or "".
func (o Options) Value(name string) string {
	if all := o.values[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// List returns the comma-separated items of all occurrences of an option.
func (o Options) List(name string) []string { return splitList(strings.Join(o.values[name], ",")) }

// splitList splits text at the commas outside brackets, and drops empty items.
func splitList(text string) []string {
	inBrackets := false
	return strings.FieldsFunc(text, func(r rune) bool {
		inBrackets = r == '[' || inBrackets && r != ']'
		return r == ',' && !inBrackets
	})
}
