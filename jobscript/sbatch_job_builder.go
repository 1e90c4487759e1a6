package jobscript

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/task"
)

// Caller describes the user and the environment that submit a script.
type Caller struct {
	Dir  string // working directory of "mw submit"
	User string // used for %u and as the default mail recipient
	Host string
}

// A Flag is an "mw submit" flag that was translated from a directive. The Line field is the
// directive's line number. The Name field has no leading dashes.
type Flag struct {
	Name, Value string
	Line        int
}

// A Job is the translation of a script's #SBATCH directives.
type Job struct {
	Flags []Flag

	Tasks       int // --ntasks; 0 if not set
	CPUsPerTask int // --cpus-per-task; 0 if not set

	// Output, Error and Input are file name patterns in sbatch's syntax, or empty if not set. The
	// Append field is true if output is appended to existing files.
	Output, Error, Input string
	Append               bool

	// Export lists the variables to pass to the script, as NAME or NAME=VALUE. The All field is
	// true if the caller's whole environment is passed too. The Unsaid field is true if there is no
	// --export option, which sbatch treats as --export=ALL.
	Export      []string
	All, Unsaid bool

	// Singleton makes the task wait until all earlier tasks with the same name have finished.
	Singleton bool

	// Ignored lists the options that have no effect in mw, as NAME or NAME=VALUE.
	Ignored []string

	memoryByCPU bool // memory was requested with --mem-per-cpu
}

// A jobBuilder accumulates a Job from directives. Later directives override earlier ones.
type jobBuilder struct {
	Job
	caller Caller
	line   int

	memory, perCPU, perGPU  size
	perNode                 int // --ntasks-per-node
	gpus, gpusPerTask       int
	mailTo                  string
	mailDone, mailFail      bool
	memoryLine, processLine int
	gpuLine, mailLine       int
}

// Slurm translates the script's #SBATCH directives. It returns nil if there are none. Errors
// include the line number.
func (s Script) Slurm(caller Caller) (*Job, error) {
	if len(s.Sbatch) == 0 {
		return nil, nil
	}
	j := &jobBuilder{caller: caller}
	j.Unsaid = true
	for _, line := range s.Sbatch {
		j.line = line.Number
		if err := j.readLine(line.Words); err != nil {
			return nil, fmt.Errorf("line %d: %w", line.Number, err)
		}
	}
	if err := j.finish(s.usesSrun()); err != nil {
		return nil, err
	}
	return &j.Job, nil
}

// readLine applies the options in one directive, with the syntax of getopt_long.
func (j *jobBuilder) readLine(words []string) error {
	for len(words) > 0 {
		o, value, rest, err := nextOption(words)
		if err != nil {
			return err
		}
		words = rest
		switch {
		case o.unsupported != "":
			err = errors.New(o.unsupported)
		case o.read == nil:
			j.ignore(o.name, value)
		default:
			err = o.read(j, value)
		}
		if err != nil {
			return fmt.Errorf("--%s: %w", o.name, err)
		}
	}
	return nil
}

func (j *jobBuilder) ignore(name, value string) {
	if value != "" {
		name += "=" + value
	}
	if !slices.Contains(j.Ignored, name) {
		j.Ignored = append(j.Ignored, name)
	}
}

// setFlag adds a flag, replacing any earlier flag with the same name.
func (j *jobBuilder) setFlag(name, value string) { j.setFlagAt(j.line, name, value) }

func (j *jobBuilder) setFlagAt(line int, name, value string) {
	j.clearFlags(name)
	j.Flags = append(j.Flags, Flag{name, value, line})
}

func (j *jobBuilder) clearFlags(names ...string) {
	j.Flags = slices.DeleteFunc(j.Flags, func(f Flag) bool { return slices.Contains(names, f.Name) })
}

// finish adds the flags that depend on several options: CPUs, GPUs, memory and mail hooks.
func (j *jobBuilder) finish(srun bool) error {
	if j.Tasks == 0 {
		j.Tasks = j.perNode
	}
	tasks := max(j.Tasks, 1)
	if srun && tasks > 1 {
		return fmt.Errorf("line %d: srun would start %d tasks, but mw runs a script as one process on one machine: use mpirun -n %[2]d, or srun -n 1 for each", j.processLine, tasks)
	}
	cpus := tasks * max(j.CPUsPerTask, 1)
	if j.Tasks > 0 || j.CPUsPerTask > 0 {
		j.setFlagAt(j.processLine, "cpus", strconv.Itoa(cpus))
	}
	gpus := max(j.gpus, j.gpusPerTask*tasks)
	if gpus > 0 {
		j.setFlagAt(j.gpuLine, "gpus", strconv.Itoa(gpus))
	}
	memory := j.memory
	switch {
	case j.perCPU.n > 0:
		memory, j.memoryByCPU = j.perCPU.times(cpus), true
	case j.perGPU.n > 0:
		memory = j.perGPU.times(max(gpus, 1))
	}
	if memory.n > 0 {
		j.setFlagAt(j.memoryLine, "mem", memory.String())
	}
	mail := `echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" ` + quote(cmp.Or(j.mailTo, j.caller.User))
	if j.mailDone {
		j.setFlagAt(j.mailLine, "on-success", mail)
	}
	if j.mailFail {
		j.setFlagAt(j.mailLine, "on-failure", mail)
	}
	return nil
}

// Variables returns the SLURM_* environment variables that are known at submit time. The wrapper
// from [Script.Argv] sets the others for each attempt. The spec s must be final, because
// command-line flags may override the directives. For an array, the elements parameter is the
// number of elements that run.
func (j *Job) Variables(s task.Spec, elements int, caller Caller) map[string]string {
	cpus := max(int(s.Needs[task.CPUs]), 1)
	tasks := max(j.Tasks, 1)
	v := map[string]string{
		"SLURM_JOB_NAME":      s.Name,
		"SLURM_JOB_PARTITION": s.QueueName(),
		"SLURM_JOB_USER":      caller.User,
		"SLURM_SUBMIT_DIR":    caller.Dir,
		"SLURM_SUBMIT_HOST":   caller.Host,

		"SLURM_JOB_NUM_NODES": "1", "SLURM_NNODES": "1", "SLURM_NODEID": "0", "SLURM_PROCID": "0", "SLURM_LOCALID": "0",
		"SLURM_JOB_CPUS_PER_NODE": strconv.Itoa(cpus), "SLURM_CPUS_ON_NODE": strconv.Itoa(cpus),
		"SLURM_TASKS_PER_NODE": strconv.Itoa(tasks),
	}
	if j.Tasks > 0 {
		v["SLURM_NTASKS"], v["SLURM_NPROCS"] = strconv.Itoa(tasks), strconv.Itoa(tasks)
	}
	if per := cpus / tasks; j.CPUsPerTask > 0 || s.Needs[task.CPUs] > 0 && j.Tasks == 0 {
		v["SLURM_CPUS_PER_TASK"] = strconv.Itoa(max(per, 1))
	}
	switch mem := int(s.Needs[task.Memory] >> 20); {
	case mem > 0 && j.memoryByCPU:
		v["SLURM_MEM_PER_CPU"] = strconv.Itoa(mem / cpus)
	case mem > 0:
		v["SLURM_MEM_PER_NODE"] = strconv.Itoa(mem)
	}
	if n := s.Needs[task.GPUs]; n > 0 {
		v["SLURM_GPUS"], v["SLURM_GPUS_ON_NODE"] = strconv.FormatInt(n, 10), strconv.FormatInt(n, 10)
	}
	if a := s.Array; a != nil {
		v["SLURM_ARRAY_TASK_COUNT"] = strconv.Itoa(elements)
		v["SLURM_ARRAY_TASK_MIN"] = strconv.Itoa(a.First)
		v["SLURM_ARRAY_TASK_MAX"] = strconv.Itoa(a.Number(a.Count - 1))
		v["SLURM_ARRAY_TASK_STEP"] = strconv.Itoa(max(a.Step, 1))
	}
	return v
}
