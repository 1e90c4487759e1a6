package slurm

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These variables record in the spec what "scontrol show job" prints. Slurm gives variables with these
// names to a job's prolog.
const (
	outputVariable  = "SLURM_JOB_STDOUT"
	errorVariable   = "SLURM_JOB_STDERR"
	commandVariable = "SLURM_JOB_COMMAND"
)

// exportVariable repeats --export, which may hold secret values. It must not be stored in the spec.
const exportVariable = "SLURM_EXPORT_ENV"

// A Submission is a job that sbatch is about to submit.
type Submission struct {
	Spec         task.Spec // without dependencies and the submitter's environment
	Elements     submit.Elements
	Dependencies []ops.Dependency
	Job          *jobscript.Job

	// Warnings describes how the job may behave differently than it would under Slurm.
	Warnings []string

	script jobscript.Script
	args   []string
}

// NewSubmission translates a script and the command line of sbatch.
func NewSubmission(in jobscript.Invocation, script jobscript.Script, caller jobscript.Caller, now time.Time) (s Submission, err error) {
	s = Submission{Spec: task.Spec{Name: script.Name, Dir: caller.Dir, Stdin: script.Text, Nodes: 1}, script: script}
	if s.Job, err = in.Job(script, caller); err != nil {
		return s, err
	}
	for _, f := range s.Job.Flags {
		if err := s.apply(f, now); err != nil {
			if f.Line > 0 {
				err = fmt.Errorf("line %d: %w", f.Line, err)
			}
			return s, err
		}
	}
	s.Spec.Singleton = s.Job.Singleton
	s.Spec.Env = s.Job.Variables(s.Spec, s.elementCount(), caller)
	s.Spec.Env[outputVariable], s.Spec.Env[errorVariable] = s.Job.Output, cmp.Or(s.Job.Error, s.Job.Output)
	if len(in.Args) > 0 {
		file := in.Args[0]
		if !path.IsAbs(file) {
			file = path.Join(caller.Dir, file)
		}
		s.Spec.Env[commandVariable], s.args = file, in.Args[1:]
	}
	s.addWarnings()
	delete(s.Spec.Env, exportVariable)
	s.Spec.Argv = script.Argv(s.Job, s.args...)
	return s, s.Spec.Validate()
}

// RunProgram replaces the job's script with a command, whose output is the task's own output.
func (s *Submission) RunProgram(argv []string) {
	s.Spec.Argv, s.Spec.Stdin = argv, nil
	delete(s.Spec.Env, outputVariable)
	delete(s.Spec.Env, errorVariable)
}

func (s *Submission) elementCount() int {
	if s.Spec.Array == nil {
		return 0
	}
	return cmp.Or(ops.Count(s.Elements.Chosen), s.Spec.Array.Count)
}

// apply stores one flag of "mw submit" in the submission. Package jobscript has checked most values.
func (s *Submission) apply(f jobscript.Flag, now time.Time) (err error) {
	spec := &s.Spec
	switch f.Name {
	case "on-success":
		spec.OnSuccess = &task.Spec{Shell: f.Value}
	case "on-failure":
		spec.OnFailure = &task.Spec{Shell: f.Value}
	case "queue":
		if f.Value != task.DefaultQueue {
			spec.Queue = f.Value
		}
	case "at":
		if spec.At, err = ParseTime(f.Value, now, true); !spec.At.After(now) {
			spec.At = time.Time{}
		}
	case "signal":
		spec.Signal = new(task.Signal)
		*spec.Signal, err = task.ParseSignal(f.Value)
	case "array":
		spec.Array = new(task.Array)
		*spec.Array, s.Elements.Chosen, err = values.ParseNumbers(f.Value)
	case task.CPUs, task.GPUs, task.Memory:
		err = s.need(f.Name, f.Value)
	case "need":
		name, amount, _ := strings.Cut(f.Value, "=")
		err = s.need(name, amount)
	default:
		err = s.applyOption(f.Name, f.Value)
	}
	return err
}

// applyOption applies a flag for which sbatch has no rules of its own.
func (s *Submission) applyOption(name, text string) (err error) {
	var value any = text
	switch o := option.Find(name); o.Type {
	case "":
		return fmt.Errorf("sbatch cannot apply the flag --%s", name)
	case option.Tasks:
		return s.depend(text, o.After)
	case option.Switch:
		value = true
	case option.Number:
		value, err = strconv.Atoi(text)
	case option.Duration:
		value, err = time.ParseDuration(text)
	}
	if err == nil {
		s.Spec, err = option.Parse(option.Input{Command: s.Spec, Values: map[string]any{name: value}})
	}
	return err
}

func (s *Submission) need(name, amount string) error {
	n, ok := notation.ParseSize(amount)
	if name != task.Memory {
		var err error
		n, err = strconv.ParseInt(amount, 10, 64)
		ok = err == nil
	}
	if !ok {
		return fmt.Errorf("invalid amount of %s: %.40s", name, amount)
	}
	if s.Spec.Needs == nil {
		s.Spec.Needs = make(task.Amounts)
	}
	s.Spec.Needs[name] = n
	return nil
}

func (s *Submission) depend(ids string, condition task.After) (err error) {
	for id := range strings.SplitSeq(ids, ",") {
		if condition.Task, err = task.ParseID(id); err != nil {
			return fmt.Errorf("--dependency: %.40q is not the ID of a job or of a whole array", id)
		}
		s.Dependencies = append(s.Dependencies, ops.Dependency{After: condition, Source: "--dependency"})
	}
	return nil
}

func (s *Submission) addWarnings() {
	warn := func(format string, args ...any) { s.Warnings = append(s.Warnings, fmt.Sprintf(format, args...)) }
	for _, text := range s.script.Doubts {
		warn("%s %s", s.script.Name, text)
	}
	if len(s.script.Lines) > 0 {
		warn(`#MW lines are ignored: use "mw submit --script" to apply them`)
	}
	if len(s.Job.Ignored) > 0 {
		warn("ignored unsupported options: %.400s", strings.Join(s.Job.Ignored, ", "))
	}
	gpus := s.Job.Options["gpus"]
	total, _ := strconv.Atoi(gpus[strings.LastIndexByte(gpus, ':')+1:])
	nodes, perNode := max(s.Spec.Nodes, 1), int(s.Spec.Needs[task.GPUs])
	if total%nodes != 0 && perNode == total/nodes+1 { // Another option can override --gpus.
		warn("--gpus=%d is rounded up to %d, because each node gets the same number of GPUs", total, perNode*nodes)
	}
	if names := s.script.UnsetVariables(s.Job, s.Spec); len(names) > 0 {
		warn("%s uses scheduler variables that will not be set: %.400s", s.script.Name, strings.Join(names, ", "))
	}
}

// DeferWarnings makes the job print the warnings to its own stderr.
func (s *Submission) DeferWarnings() {
	for _, text := range s.Warnings {
		s.Job.Notices = append(s.Job.Notices, "sbatch: warning: "+strings.ToValidUTF8(text, "?"))
	}
	s.Warnings, s.Spec.Argv = nil, s.script.Argv(s.Job, s.args...)
}

var (
	// localVariable matches the variables that describe the submitter's machine, or mw's own settings there.
	localVariable = lazyregexp.New(`^(MW_\w+|(CUDA|ROCR|HIP)_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|HOSTNAME|TRACEPARENT|_)$`)

	// credentialVariable matches those of mw's variables that let a job submit further jobs.
	credentialVariable = lazyregexp.New(`^MW_(URL|TOKEN|ACCESS|TLS\w*|CONNECT_TIMEOUT)$`)

	// jobVariable matches the variables that describe the job in which sbatch runs.
	jobVariable = lazyregexp.New(`^(SLURMD?|PBS|LSB|PMIX?)_`)
)

// Exported returns the entries of the submitter's environment that the job receives, followed by the
// entries that --export sets.
func (s *Submission) Exported(environ []string) (entries []string) {
	inJob := isInJob(environ)
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		isLocal := localVariable().MatchString(name) && !credentialVariable().MatchString(name) || inJob && jobVariable().MatchString(name)
		if (s.Job.All || s.Job.Unsaid) && !isLocal || slices.Contains(s.Job.Export, name) {
			entries = append(entries, entry)
		}
	}
	for _, entry := range s.Job.Export {
		if strings.Contains(entry, "=") {
			entries = append(entries, entry)
		}
	}
	if list := s.Job.Options["export"]; list != "" && !strings.EqualFold(list, "ALL") {
		entries = append(entries, exportVariable+"="+list)
	}
	return entries
}

// Describe returns the output of --dry-run: the equivalent flags of "mw submit", and the job's variables.
func (s *Submission) Describe() string {
	var b strings.Builder
	for _, f := range s.Job.Flags {
		fmt.Fprintf(&b, "--%s=%s\n", f.Name, f.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Spec.Env)) {
		fmt.Fprintf(&b, "%s=%s\n", name, s.Spec.Env[name])
	}
	return b.String()
}
