package srun

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A CommandLine holds the parsed arguments of srun.
type CommandLine struct {
	Options  map[string]string // the last value of each option, by its long name
	Settings []OptionSetting   // all options, in order
	Command  []string

	// JobArgs holds the options for sbatch that describe the job, if srun has to submit one.
	JobArgs []string
}

// Has reports whether an option is present.
func (c CommandLine) Has(name string) bool {
	_, ok := c.Options[name]
	return ok
}

// Parse parses the arguments with the syntax of getopt_long. The first operand starts the command.
func Parse(args []string) (CommandLine, error) { return parse(OutsideJob, args) }

// ParseSalloc is like [Parse] for the arguments of salloc.
func ParseSalloc(args []string) (CommandLine, error) { return parse(Salloc, args) }

func parse(context OptionContext, args []string) (c CommandLine, err error) {
	all := SlurmOptions(context)
	c.Options = make(map[string]string)
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		if args[0] == "--" {
			args = args[1:]
			break
		}
		var o SlurmOption
		var value string
		if o, value, args, err = nextOption(all, args); err != nil {
			return c, err
		}
		if err := o.Check(context); err != nil {
			return c, err
		}
		switch word := "--" + o.Name; {
		case o.Effect(context)&EffectJob == 0:
		case value != "":
			c.JobArgs = append(c.JobArgs, word+"="+value)
		case !o.NeedsValue:
			c.JobArgs = append(c.JobArgs, word)
		}
		c.Options[o.Key()] = value
		c.Settings = append(c.Settings, OptionSetting{SlurmOption: o, Value: value})
	}
	if c.Command = args; slices.Contains(args, ":") {
		return c, errors.New(`":" starts a heterogeneous step, which is not supported: use --multi-prog, or start several steps with &`)
	}
	return c, nil
}

// nextOption parses the first option in words, and returns the remaining words.
func nextOption(all []SlurmOption, words []string) (o SlurmOption, value string, rest []string, err error) {
	word, rest := words[0], words[1:]
	var attached bool
	if name, isLong := strings.CutPrefix(word, "--"); isLong {
		name, value, attached = strings.Cut(name, "=")
		matches := slices.DeleteFunc(slices.Clone(all), func(o SlurmOption) bool { return !strings.HasPrefix(o.Name, name) })
		isExact := func(o SlurmOption) bool { return o.Name == name || name != "" && o.Abbreviation == name }
		switch exact := slices.IndexFunc(matches, isExact); {
		case exact >= 0:
			o = matches[exact]
		case len(matches) == 1:
			o = matches[0]
		case len(matches) == 0:
			return o, "", nil, fmt.Errorf("unrecognized option '--%s'", name)
		default:
			return o, "", nil, fmt.Errorf("option '--%s' is ambiguous", name)
		}
	} else {
		i := slices.IndexFunc(all, func(o SlurmOption) bool { return o.Letter == word[1:2] })
		if i < 0 {
			return o, "", nil, fmt.Errorf("invalid option -- '%s'", word[1:2])
		}
		if o, value, attached = all[i], word[2:], len(word) > 2; attached && !o.MayValue { // "-lu" means "-l -u"
			return o, "", append([]string{"-" + value}, rest...), nil
		}
	}
	switch {
	case attached && !o.MayValue:
		err = fmt.Errorf("option '--%s' doesn't allow an argument", o.Name)
	case o.NeedsValue && !attached && len(rest) == 0:
		err = fmt.Errorf("option '--%s' requires an argument", o.Name)
	case o.NeedsValue && !attached:
		value, rest = rest[0], rest[1:]
	}
	return o, value, rest, err
}
