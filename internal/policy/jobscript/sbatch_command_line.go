package jobscript

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// An Invocation is a parsed command line of sbatch.
type Invocation struct {
	Args    []string          // the script's file name and its arguments
	Options map[string]string // the last value of each option, by its long name

	words []string // the options, including those from the environment
}

// ParseInvocation parses the arguments of sbatch. The lookupEnv function provides the SBATCH_*
// variables, which override a script's directives and are overridden by the arguments.
func ParseInvocation(args []string, lookupEnv func(string) (string, bool)) (Invocation, error) {
	in := Invocation{Options: make(map[string]string)}
	args = append(environmentOptions(lookupEnv), args...)
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		if args[0] == "--" {
			args = args[1:]
			break
		}
		o, value, rest, err := nextOption(args)
		if err != nil {
			return in, err
		}
		word := "--" + o.name
		if o.takes == requiredValue || value != "" {
			word += "=" + value
		}
		in.words, in.Options[cmp.Or(o.aliasOf, o.name)], args = append(in.words, word), value, rest
	}
	in.Args = args
	return in, nil
}

// Job translates the script's directives and the command line, with sbatch's defaults.
func (in Invocation) Job(s Script, caller Caller) (*Job, error) {
	j, err := s.translate(&jobBuilder{caller: caller, Job: Job{isSbatch: true}}, in.words)
	if err != nil {
		return nil, err
	}
	switch {
	case j.Output != "":
	case j.has("array"):
		j.Output = "slurm-%A_%a.out"
	default:
		j.Output = "slurm-%j.out"
	}
	return j, nil
}

// environmentNames lists the options that sbatch reads from the environment. An entry OPTION stands
// for SBATCH_OPTION, and an entry OPTION=NAME for SBATCH_NAME.
const environmentNames = `account acctg-freq array=ARRAY_INX batch clusters constraint container core-spec cpus-per-gpu
	distribution error exclusive export gpu-bind gpu-freq gpus gpus-per-node gpus-per-task gres gres-flags hint ignore-pbs
	input job-name mem=MEM_PER_NODE mem-per-cpu mem-per-gpu network no-requeue open-mode output overcommit partition profile
	qos requeue reservation signal spread-job threads-per-core time=TIMELIMIT wait wckey`

func environmentOptions(lookupEnv func(string) (string, bool)) (words []string) {
	for entry := range strings.FieldsSeq(environmentNames) {
		name, variable, _ := strings.Cut(entry, "=")
		value, ok := lookupEnv("SBATCH_" + cmp.Or(variable, strings.ToUpper(strings.ReplaceAll(name, "-", "_"))))
		if !ok {
			continue
		}
		isSwitch := slices.Contains([]string{"", "yes"}, strings.ToLower(value)) || strings.Trim(value, "0123456789") == "" && strings.Trim(value, "0") != ""
		switch o, _ := findOption(name); {
		case o.takes != requiredValue && isSwitch:
			words = append(words, "--"+name)
		case o.takes == requiredValue && value != "", o.takes == optionalValue && value != "0" && value != "no":
			words = append(words, fmt.Sprintf("--%s=%s", name, value))
		}
	}
	return words
}
