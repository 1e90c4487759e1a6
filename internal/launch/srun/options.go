package srun

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A scope is the part of srun that an option affects.
type scope uint8

const (
	stepScope scope = 1 << iota // the option shapes the step
	jobScope                    // outside a job, the option is passed to sbatch
	refused                     // ignoring the option would run the wrong thing
)

// optionTable lists the options of srun(1) in Slurm 22.05, and a few newer names. An entry is
// [LETTER,]NAME, followed by = if the option needs a value, or by ? if a value may follow an equals sign.
// The options without a scope only tune placement, CPU binding or logging, and have no effect.
var optionTable = map[scope]string{
	stepScope: `D,chdir= m,distribution= e,error= export= gpu-bind= h,help i,input= I,immediate? jobid= K,kill-on-bad-exit? l,label mpi= multi-prog
		open-mode= o,output= overlap pty? Q,quiet r,relative= tres-bind= u,unbuffered usage V,version W,wait=`,
	stepScope | jobScope: `c,cpus-per-task= x,exclude= G,gpus= gpus-per-node= gpus-per-task= gres= J,job-name= w,nodelist= N,nodes= n,ntasks=
		ntasks-per-gpu= ntasks-per-node= tasks-per-node= O,overcommit propagate? t,time=`,
	jobScope: `A,account= b,begin= M,clusters= comment= C,constraint= cpus-per-gpu= d,dependency= exclusive? gpus-per-socket= H,hold L,licenses=
		mail-type= mail-user= mem= mem-per-cpu= mem-per-gpu= mincpus= nice? p,partition= q,qos= reservation= signal= wckey=`,
	refused: `bb= bbf= bcast? container= container-image= container-mounts= container-name= container-workdir= container-env= environment=
		epilog= het-group= pack-group= prolog= task-epilog= task-prolog= test-only gid= uid= F,nodefile=`,
	0: `accel-bind= acctg-freq= bcast-exclude= cluster-constraint= compress? contiguous S,core-spec= cores-per-socket= cpu-bind= cpu_bind= cpu-freq=
		deadline= delay-boot= X,disable-status exact B,extra-node-info= gpu-freq= gres-flags= hint= mcs-label= mem-bind= mem_bind= msg-timeout=
		network= k,no-kill? ntasks-per-core= ntasks-per-socket= s,oversubscribe power= prefer= E,preserve-env priority= profile=
		quit-on-interrupt reboot resv-ports? send-libs? slurmd-debug= sockets-per-node= spread-job switches= thread-spec= T,threads= threads-per-core=
		time-min= tmp= use-min-nodes v,verbose whole external-launcher`,
}

type option struct {
	name, letter         string
	scope                scope
	needsValue, mayValue bool
}

// sallocTable lists the options of salloc(1). Those with stepScope concern salloc itself.
var sallocTable = map[scope]string{
	stepScope: `D,chdir= h,help I,immediate? K,kill-command? no-shell Q,quiet usage V,version`,
	jobScope:  optionTable[stepScope|jobScope] + " " + optionTable[jobScope] + ` m,distribution= gpu-bind=`,
	refused:   optionTable[refused],
	0:         optionTable[0] + ` bell no-bell wait-all-nodes=`,
}

func optionsOf(table map[scope]string) (all []option) {
	for scope, entries := range table {
		for entry := range strings.FieldsSeq(entries) {
			o := option{scope: scope, name: strings.TrimRight(entry, "=?"), needsValue: strings.HasSuffix(entry, "="), mayValue: strings.ContainsAny(entry, "=?")}
			if letter, name, ok := strings.Cut(o.name, ","); ok {
				o.letter, o.name = letter, name
			}
			all = append(all, o)
		}
	}
	return all
}

// A CommandLine holds the parsed arguments of srun.
type CommandLine struct {
	Options map[string]string // the last value of each option, by its long name
	Command []string

	// JobArgs holds the options for sbatch that describe the job, if srun has to submit one.
	JobArgs []string
}

// Has reports whether an option is present.
func (c CommandLine) Has(name string) bool {
	_, ok := c.Options[name]
	return ok
}

// Parse parses the arguments with the syntax of getopt_long. The first operand starts the command.
func Parse(args []string) (CommandLine, error) { return parse(optionsOf(optionTable), args) }

// ParseSalloc is like [Parse] for the arguments of salloc.
func ParseSalloc(args []string) (CommandLine, error) { return parse(optionsOf(sallocTable), args) }

func parse(all []option, args []string) (c CommandLine, err error) {
	c.Options = make(map[string]string)
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		if args[0] == "--" {
			args = args[1:]
			break
		}
		var o option
		var value string
		if o, value, args, err = nextOption(all, args); err != nil {
			return c, err
		}
		if o.scope == refused {
			return c, refusal(o.name)
		}
		if word := "--" + o.name; o.scope&jobScope != 0 && value != "" {
			c.JobArgs = append(c.JobArgs, word+"="+value)
		} else if o.scope&jobScope != 0 && !o.needsValue {
			c.JobArgs = append(c.JobArgs, word)
		}
		c.Options[cmp.Or(map[string]string{"tasks-per-node": "ntasks-per-node"}[o.name], o.name)] = value
	}
	if c.Command = args; slices.Contains(args, ":") {
		return c, errors.New(`":" starts a heterogeneous step, which is not supported: use --multi-prog, or start several steps with &`)
	}
	return c, nil
}

func refusal(name string) error {
	hint := "remove the option"
	switch {
	case strings.HasPrefix(name, "container"), name == "environment":
		hint = `run the whole job in a container with "mw submit --image", or start the container runtime as the step's command`
	case strings.HasSuffix(name, "log"):
		hint = "call the program from the step's command"
	case name == "bcast":
		hint = `use a shared file system, or "mw submit --input"`
	}
	return fmt.Errorf("--%s is not supported: %s", name, hint)
}

// nextOption parses the first option in words, and returns the remaining words.
func nextOption(all []option, words []string) (o option, value string, rest []string, err error) {
	word, rest := words[0], words[1:]
	var attached bool
	if name, isLong := strings.CutPrefix(word, "--"); isLong {
		name, value, attached = strings.Cut(name, "=")
		matches := slices.DeleteFunc(slices.Clone(all), func(o option) bool { return !strings.HasPrefix(o.name, name) })
		switch exact := slices.IndexFunc(matches, func(o option) bool { return o.name == name }); {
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
		i := slices.IndexFunc(all, func(o option) bool { return o.letter == word[1:2] })
		if i < 0 {
			return o, "", nil, fmt.Errorf("invalid option -- '%s'", word[1:2])
		}
		if o, value, attached = all[i], word[2:], len(word) > 2; attached && !o.mayValue { // "-lu" means "-l -u"
			return o, "", append([]string{"-" + value}, rest...), nil
		}
	}
	switch {
	case attached && !o.mayValue:
		err = fmt.Errorf("option '--%s' doesn't allow an argument", o.name)
	case o.needsValue && !attached && len(rest) == 0:
		err = fmt.Errorf("option '--%s' requires an argument", o.name)
	case o.needsValue && !attached:
		value, rest = rest[0], rest[1:]
	}
	return o, value, rest, err
}
