package srun

import (
	"fmt"
	"regexp"
	"strings"
)

// This file lists the options of srun, salloc and scontrol, and the effect that each has in mw.
// An option works, is refused, or is reported as ignored.

// An OptionContext is a command. srun has two contexts, because it submits a job only if it runs outside a job.
type OptionContext int

// The contexts.
const (
	InJob OptionContext = iota
	OutsideJob
	Salloc
	Scontrol
)

// An OptionEffect is what mw does with an option. The zero value means that the command has no such option.
type OptionEffect uint8

// The effects. Only Direct and Job can be combined.
const (
	EffectDirect  OptionEffect = 1 << iota // the command applies the option itself; for srun, the option shapes the step
	EffectJob                              // the option is passed to sbatch, and shapes the new job
	EffectAlways                           // mw behaves as the option requests, even without the option
	EffectIgnored                          // the command prints a warning
	EffectRefused                          // the command fails, because ignoring the option would run the wrong thing
)

// table lists the options of Slurm 22.05, and a few older and newer names. An entry is [LETTER,]NAME, followed by =
// if the option needs a value, or by ? if a value may follow an equals sign.
var table = []struct {
	effects [4]OptionEffect // by Context
	entries string
}{
	{[4]OptionEffect{EffectDirect, EffectDirect, EffectDirect}, `D,chdir= h,help I,immediate? Q,quiet usage V,version`},
	{[4]OptionEffect{EffectDirect, EffectDirect}, `e,error= export= i,input= jobid= K,kill-on-bad-exit? l,label mpi= multi-prog open-mode= o,output=
		overlap pty? r,relative= tres-bind= u,unbuffered W,wait=`},
	{[4]OptionEffect{EffectDirect, EffectDirect, EffectIgnored}, `exact E,preserve-env`},
	{[4]OptionEffect{EffectDirect, EffectDirect, EffectJob}, `m,distribution= gpu-bind=`},
	{[4]OptionEffect{EffectDirect, EffectDirect | EffectJob, EffectJob}, `c,cpus-per-task= x,exclude= exclusive? G,gpus= gpus-per-node= gpus-per-task= gres= J,job-name=
		w,nodelist= N,nodes= n,ntasks= ntasks-per-gpu= ntasks-per-node= tasks-per-node= O,overcommit propagate? t,time=`},
	{[4]OptionEffect{EffectIgnored, EffectJob, EffectJob}, `A,account= b,begin= comment= C,constraint= cpus-per-gpu= d,dependency= gpus-per-socket= H,hold
		L,licenses= mail-type= mail-user= mem= mem-per-cpu= mem-per-gpu= mincpus= nice? p,partition= q,qos= reservation= signal= wckey=`},
	{[4]OptionEffect{EffectAlways, EffectAlways, EffectIgnored}, `X,disable-status quit-on-interrupt`},
	{[4]OptionEffect{EffectIgnored, EffectAlways, EffectAlways}, `use-min-nodes`},
	{[4]OptionEffect{EffectIgnored, EffectIgnored, EffectIgnored}, `accel-bind= acctg-freq= bcast-exclude= cluster-constraint= M,clusters= compress? contiguous
		S,core-spec= cores-per-socket= cpu-bind= cpu_bind= cpu-freq= deadline= delay-boot= external-launcher B,extra-node-info= gpu-freq=
		gres-flags= hint= mcs-label= mem-bind= mem_bind= msg-timeout= network= k,no-kill? ntasks-per-core= ntasks-per-socket=
		s,oversubscribe power= prefer= priority= profile= reboot resv-ports? send-libs? slurmd-debug= sockets-per-node= spread-job
		switches= thread-spec= T,threads= threads-per-core= time-min= tmp= v,verbose whole`},
	{[4]OptionEffect{EffectRefused, EffectRefused, EffectRefused}, `bb= bbf= bcast? container= container-env= container-image= container-mounts= container-name=
		container-workdir= environment= epilog= gid= het-group= Z,no-allocate F,nodefile= pack-group= prolog= task-epilog= task-prolog=
		test-only uid= x11?`},

	{[4]OptionEffect{Salloc: EffectDirect}, `K,kill-command? no-shell`},
	{[4]OptionEffect{Salloc: EffectAlways}, `no-bell wait-all-nodes=`},
	{[4]OptionEffect{Salloc: EffectIgnored}, `bell get-user-env?`},

	{[4]OptionEffect{Scontrol: EffectDirect}, `h,help o,oneliner Q,quiet usage V,version`},
	{[4]OptionEffect{Scontrol: EffectAlways}, `a,all hide local`},
	{[4]OptionEffect{Scontrol: EffectIgnored}, `M,clusters= d,details v,verbose`},
	{[4]OptionEffect{Scontrol: EffectRefused}, `federation F,future sibling u,uid=`},
}

// aliases maps other spellings of an option to its name.
var aliases = map[string]string{"tasks-per-node": "ntasks-per-node", "cpu_bind": "cpu-bind", "mem_bind": "mem-bind"}

// abbreviations holds the prefixes that select an option although other options share them. Each was unique in 1.2.0.
var abbreviations = [4]map[string]string{
	InJob:      {"no-kill": "no-"},
	OutsideJob: {"no-kill": "no-"},
	Scontrol:   {"help": "h", "usage": "u"},
}

// The following maps hold regular expressions for whole values, by option name.
var (
	// alwaysValues are the values of ignored options that request what mw does anyway.
	alwaysValues = map[string]string{"cpu-bind": `(q(uiet)?,)?no(ne)?|q(uiet)?`, "mem-bind": `no(ne)?`, "clusters": `mw`}

	// stepValues are the values that a step applies completely. Other values are reported as partly ignored.
	stepValues = map[string]string{
		"distribution": `(\*|block|cyclic)(:\*)*|(plane|arbitrary).*`, // the step refuses plane and arbitrary
		"gres":         `none|(gres[:/])?gpu(:[^,]*)?`,
		"tres-bind":    `gres/gpu:[^+]*`,
	}

	// validValues are the valid values of the options that no later stage checks. Other values cause a warning.
	validValues = map[string]struct{ pattern, want string }{
		"immediate":        {`(\+?\d+)?`, "a number of seconds"},
		"wait":             {`\+?\d+`, "a number of seconds"},
		"kill-on-bad-exit": {`\d*|yes|no`, "0 or 1 (the default)"},
		"open-mode":        {`(?i)[at].*`, "append or truncate"},
	}
)

func matches(pattern, value string) bool {
	return regexp.MustCompile(`^(?:` + pattern + `)$`).MatchString(value)
}

// A SlurmOption is one spelling of an option of a command.
type SlurmOption struct {
	Name, Letter         string
	Abbreviation         string // selects the option even if other names start with it; usually empty
	NeedsValue, MayValue bool

	effects [4]OptionEffect
}

// SlurmOptions returns the options of a command. Both contexts of srun have the same options.
func SlurmOptions(c OptionContext) (all []SlurmOption) {
	for _, row := range table {
		if row.effects[c] == 0 {
			continue
		}
		for entry := range strings.FieldsSeq(row.entries) {
			o := SlurmOption{Name: strings.TrimRight(entry, "=?"), effects: row.effects}
			o.NeedsValue, o.MayValue = strings.HasSuffix(entry, "="), strings.ContainsAny(entry, "=?")
			if letter, name, ok := strings.Cut(o.Name, ","); ok {
				o.Letter, o.Name = letter, name
			}
			o.Abbreviation = abbreviations[c][o.Name]
			all = append(all, o)
		}
	}
	return all
}

// Key returns the name that all spellings of the option share.
func (o SlurmOption) Key() string {
	if name, ok := aliases[o.Name]; ok {
		return name
	}
	return o.Name
}

// Effect returns the option's effect in a context.
func (o SlurmOption) Effect(c OptionContext) OptionEffect { return o.effects[c] }

// Check returns an error if the option is refused.
func (o SlurmOption) Check(c OptionContext) error {
	if o.effects[c] == EffectRefused {
		return fmt.Errorf("--%s is not supported: %s", o.Name, remedy(o.Name))
	}
	return nil
}

func remedy(name string) string {
	switch {
	case strings.HasPrefix(name, "container"), name == "environment":
		return `run the whole job in a container with "mw submit --image", or start the container runtime as the step's command`
	case strings.HasSuffix(name, "log"):
		return "call the program from the step's command"
	case name == "bcast":
		return `use a shared file system, or "mw submit --input"`
	}
	return "remove the option"
}

// An OptionSetting is an option on a command line.
type OptionSetting struct {
	SlurmOption
	Value string
}

// OptionWarning returns a warning that lists the settings and invalid values which a context ignores, or "" if there are none.
func OptionWarning(c OptionContext, settings []OptionSetting) string {
	var ignored, warnings []string
	for _, s := range settings {
		if valid, ok := validValues[s.Key()]; ok && !matches(valid.pattern, s.Value) {
			warnings = append(warnings, fmt.Sprintf("ignored the invalid value %.40q of --%s: want %s", s.Value, s.Name, valid.want))
		}
		always, hasAlways := alwaysValues[s.Key()]
		complete, hasParts := stepValues[s.Key()]
		switch text := strings.TrimSuffix("--"+s.Name+"="+s.Value, "="); {
		case s.effects[c] == EffectIgnored && !(hasAlways && matches(always, s.Value)):
			ignored = append(ignored, text)
		case s.effects[c] == EffectDirect && hasParts && !matches(complete, s.Value):
			ignored = append(ignored, "a part of "+text)
		}
	}
	where := ""
	if c == InJob {
		where = " in a job step"
	}
	if len(ignored) > 0 {
		warnings = append(warnings, fmt.Sprintf("ignored options that have no effect%s: %.400s", where, strings.Join(ignored, ", ")))
	}
	return strings.Join(warnings, "; ")
}
