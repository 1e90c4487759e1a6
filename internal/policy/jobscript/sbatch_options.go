package jobscript

import (
	"fmt"
	"slices"
	"strings"
)

// These are the values of the option.takes field.
const (
	noValue = iota
	requiredValue
	optionalValue // a value is optional, and must follow "="
)

// An option describes one sbatch option and how to translate it.
type option struct {
	name        string
	letter      byte // short form, such as 'J'; 0 if there is none
	takes       int
	read        func(j *jobBuilder, value string) error // applies the option; nil if the option is ignored with a notice
	unsupported string                                  // if set, the option is an error with this message
	sbatchOnly  bool                                    // the option is supported on the command line of sbatch, which handles it
	harmless    bool                                    // the option needs no flag, so the sbatch command accepts it silently
	aliasOf     string
}

// options lists the options of sbatch(1) in Slurm 22.05, and a few older and newer names.
var options = []option{
	{name: "array", letter: 'a', takes: requiredValue, read: (*jobBuilder).readArray},
	{name: "begin", letter: 'b', takes: requiredValue, read: (*jobBuilder).readBegin},
	{name: "chdir", letter: 'D', takes: requiredValue, read: (*jobBuilder).readDir},
	{name: "workdir", aliasOf: "chdir", takes: requiredValue, read: (*jobBuilder).readDir},
	{name: "cpus-per-task", letter: 'c', takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.CPUsPerTask })},
	{name: "dependency", letter: 'd', takes: requiredValue, read: (*jobBuilder).readDependency},
	{name: "error", letter: 'e', takes: requiredValue, read: toText(func(j *jobBuilder) *string { return &j.Error })},
	{name: "export", takes: requiredValue, read: (*jobBuilder).readExport},
	{name: "gpus", letter: 'G', takes: requiredValue, read: toGPUs(func(j *jobBuilder) *int { return &j.gpus })},
	{name: "gpus-per-node", takes: requiredValue, read: toGPUs(func(j *jobBuilder) *int { return &j.gpusPerNode })},
	{name: "gpus-per-socket", takes: requiredValue, read: toGPUs(func(j *jobBuilder) *int { return &j.gpusPerSocket })},
	{name: "gpus-per-task", takes: requiredValue, read: toGPUs(func(j *jobBuilder) *int { return &j.gpusPerTask })},
	{name: "gres", takes: requiredValue, read: toResources(func(j *jobBuilder) *[]Flag { return &j.generic })},
	{name: "hold", letter: 'H', read: toSwitch("hold")},
	{name: "input", letter: 'i', takes: requiredValue, read: toText(func(j *jobBuilder) *string { return &j.Input })},
	{name: "job-name", letter: 'J', takes: requiredValue, read: toFlag("name")},
	{name: "licenses", letter: 'L', takes: requiredValue, read: toResources(func(j *jobBuilder) *[]Flag { return &j.licenses })},
	{name: "mail-type", takes: requiredValue, read: (*jobBuilder).readMail},
	{name: "mail-user", takes: requiredValue, read: func(j *jobBuilder, value string) error { j.mailTo = value; return nil }},
	{name: "mem", takes: requiredValue, read: toSize(func(j *jobBuilder) *size { return &j.memory })},
	{name: "mem-per-cpu", takes: requiredValue, read: toSize(func(j *jobBuilder) *size { return &j.perCPU })},
	{name: "mem-per-gpu", takes: requiredValue, read: toSize(func(j *jobBuilder) *size { return &j.perGPU })},
	{name: "nice", takes: optionalValue, read: (*jobBuilder).readNice},
	{name: "no-requeue", read: toSwitch("at-most-once")},
	{name: "nodes", letter: 'N', takes: requiredValue, read: readNodes},
	{name: "ntasks", letter: 'n', takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.Tasks })},
	{name: "ntasks-per-node", takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.perNode })},
	{name: "tasks-per-node", aliasOf: "ntasks-per-node", takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.perNode })},
	{name: "open-mode", takes: requiredValue, read: (*jobBuilder).readOpenMode},
	{name: "output", letter: 'o', takes: requiredValue, read: toText(func(j *jobBuilder) *string { return &j.Output })},
	{name: "partition", letter: 'p', takes: requiredValue, read: (*jobBuilder).readPartition},
	{name: "time", letter: 't', takes: requiredValue, read: (*jobBuilder).readTimeLimit},
	{name: "constraint", letter: 'C', takes: requiredValue, read: (*jobBuilder).readFeatures},
	{name: "cpus-per-gpu", takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.cpusPerGPU })},
	{name: "distribution", letter: 'm', takes: requiredValue, read: (*jobBuilder).readDistribution},
	{name: "extra-node-info", letter: 'B', takes: requiredValue, read: (*jobBuilder).readTopology},
	{name: "reservation", takes: requiredValue, read: (*jobBuilder).readReservation},
	{name: "exclude", letter: 'x', takes: requiredValue, read: toHosts(func(j *jobBuilder) *[]string { return &j.exclude })},
	{name: "exclusive", takes: optionalValue, read: (*jobBuilder).readExclusive},
	{name: "mincpus", takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.minCPUs })},
	{name: "nodelist", letter: 'w', takes: requiredValue, read: toHosts(func(j *jobBuilder) *[]string { return &j.include })},
	{name: "ntasks-per-gpu", takes: requiredValue, read: toNumber(func(j *jobBuilder) *int { return &j.tasksPerGPU })},
	{name: "overcommit", letter: 'O', read: noEffect}, // see jobBuilder.addResources
	{name: "signal", takes: requiredValue, read: (*jobBuilder).readSignal},

	// These options match mw's default behavior.
	{name: "get-user-env", takes: optionalValue, read: noEffect},
	{name: "ignore-pbs", read: noEffect},
	{name: "kill-on-invalid-dep", takes: requiredValue, read: noEffect},
	{name: "no-kill", letter: 'k', takes: optionalValue, read: noEffect},
	{name: "oversubscribe", letter: 's', read: func(j *jobBuilder, _ string) error { j.clearFlags("exclusive"); return nil }},
	{name: "share", read: noEffect},
	{name: "parsable", read: noEffect},
	{name: "quiet", letter: 'Q', read: noEffect},
	{name: "requeue", read: func(j *jobBuilder, _ string) error { j.clearFlags("at-most-once"); return nil }},
	{name: "use-min-nodes", read: noEffect},
	{name: "verbose", letter: 'v', read: noEffect},
	{name: "wait", letter: 'W', read: noEffect},
	{name: "wait-all-nodes", takes: requiredValue, read: noEffect},

	// These options are errors, because ignoring them could silently produce wrong results.
	{name: "bb", takes: requiredValue, unsupported: "burst buffers are not supported: copy the files in the script"},
	{name: "bbf", takes: requiredValue, unsupported: "burst buffers are not supported: copy the files in the script"},
	{name: "container", takes: requiredValue, unsupported: "not supported: call the container runtime from the script"},
	{name: "container-image", takes: requiredValue, unsupported: "not supported: remove the container options, and use: mw submit --image IMAGE --script FILE"},
	{name: "export-file", takes: requiredValue, unsupported: "not supported: read the file in the script, or pass its variables with --env"},
	{name: "test-only", sbatchOnly: true, unsupported: "not supported, and the script would really run: remove the line"},
	{name: "wrap", takes: requiredValue, sbatchOnly: true, unsupported: "not supported in a script: write the commands into the script itself"},
	{name: "dry-run", sbatchOnly: true, unsupported: "not supported, and the script would really run: remove the line"},
	{name: "help", letter: 'h', sbatchOnly: true, unsupported: "not supported in a script"},
	{name: "usage", sbatchOnly: true, unsupported: "not supported in a script"},
	{name: "version", letter: 'V', sbatchOnly: true, unsupported: "not supported in a script"},

	// These options concern accounting, and are ignored.
	{name: "account", letter: 'A', takes: requiredValue, harmless: true},
	{name: "acctg-freq", takes: requiredValue, harmless: true},
	{name: "cluster", aliasOf: "clusters", takes: requiredValue, harmless: true},
	{name: "clusters", letter: 'M', takes: requiredValue, harmless: true},
	{name: "comment", takes: requiredValue, harmless: true},
	{name: "extra", takes: requiredValue, harmless: true},
	{name: "mcs-label", takes: requiredValue, harmless: true},
	{name: "profile", takes: requiredValue, harmless: true},
	{name: "qos", letter: 'q', takes: requiredValue, harmless: true},
	{name: "wckey", takes: requiredValue, harmless: true},

	// These options affect only a job's speed or start time, and are ignored.
	{name: "contiguous", harmless: true},
	{name: "cpu-freq", takes: requiredValue, harmless: true},
	{name: "delay-boot", takes: requiredValue, harmless: true},
	{name: "gpu-freq", takes: requiredValue, harmless: true},
	{name: "gres-flags", takes: requiredValue, harmless: true},
	{name: "hint", takes: requiredValue, harmless: true},
	{name: "mem-bind", takes: requiredValue, harmless: true},
	{name: "network", takes: requiredValue, harmless: true},
	{name: "ntasks-per-core", takes: requiredValue, harmless: true},
	{name: "ntasks-per-socket", takes: requiredValue, harmless: true},
	{name: "power", takes: requiredValue, harmless: true},
	{name: "prefer", takes: requiredValue, harmless: true},
	{name: "switches", takes: requiredValue, harmless: true},
	{name: "time-min", takes: requiredValue, harmless: true},

	// These options take effect through jobBuilder.countTasks, jobBuilder.addResources or srun.
	{name: "cores-per-socket", takes: requiredValue, harmless: true},
	{name: "sockets-per-node", takes: requiredValue, harmless: true},
	{name: "threads-per-core", takes: requiredValue, harmless: true},
	{name: "gpu-bind", takes: requiredValue, harmless: true},

	// The remaining options could matter to the script, and are ignored with a warning.
	{name: "gid", takes: requiredValue},
	{name: "uid", takes: requiredValue},
	{name: "nodefile", letter: 'F', takes: requiredValue},
	{name: "batch", takes: requiredValue},
	{name: "cluster-constraint", takes: requiredValue},
	{name: "core-spec", letter: 'S', takes: requiredValue},
	{name: "deadline", takes: requiredValue},
	{name: "immediate", letter: 'I'},
	{name: "priority", takes: requiredValue},
	{name: "propagate", takes: optionalValue, harmless: true},
	{name: "reboot"},
	{name: "spread-job"},
	{name: "thread-spec", takes: requiredValue},
	{name: "tmp", takes: requiredValue},
}

// findOption looks up an option by its name or an unambiguous prefix, as getopt_long does.
func findOption(name string) (option, error) {
	var found []option
	for _, o := range options {
		if o.name == name {
			return o, nil
		}
		if name != "" && strings.HasPrefix(o.name, name) {
			found = append(found, o)
		}
	}
	switch len(found) {
	case 0:
		return option{}, fmt.Errorf("sbatch has no option --%s", name)
	case 1:
		return found[0], nil
	}
	return option{}, fmt.Errorf("--%s is ambiguous: it could be --%s or --%s", name, found[0].name, found[1].name)
}

// nextOption parses the first option in words and its value, and returns the remaining words.
func nextOption(words []string) (o option, value string, rest []string, err error) {
	word, rest := words[0], words[1:]
	given := false // the value is in the same word as the option
	switch {
	case strings.HasPrefix(word, "--") && len(word) > 2:
		var name string
		name, value, given = strings.Cut(word[2:], "=")
		if o, err = findOption(name); err != nil {
			return o, "", nil, err
		}
	case len(word) > 1 && word[0] == '-':
		i := slices.IndexFunc(options, func(o option) bool { return o.letter == word[1] })
		if i < 0 {
			return o, "", nil, fmt.Errorf("sbatch has no option %s", word[:2])
		}
		o, value, given = options[i], word[2:], len(word) > 2
		if given && o.takes == noValue { // "-HQ" means "-H -Q"
			return o, "", append([]string{"-" + value}, rest...), nil
		}
	default:
		return o, "", nil, fmt.Errorf("%q is not an option: a value must follow its option after = or a space, not both", word)
	}
	switch {
	case o.takes == noValue && given:
		err = fmt.Errorf("--%s takes no value", o.name)
	case o.takes == requiredValue && !given && len(rest) == 0:
		err = fmt.Errorf("--%s needs a value", o.name)
	case o.takes == requiredValue && !given:
		value, rest = rest[0], rest[1:]
	}
	return o, value, rest, err
}
