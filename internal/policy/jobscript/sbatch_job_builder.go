package jobscript

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/notation"
)

// Caller describes the user and the environment that submit a script.
type Caller struct {
	Dir  string // working directory of "mw submit"
	User string // used for %u and as the default mail recipient
	Host string

	Umask string // in octal; if empty, the script keeps the worker's umask
}

// A Flag is an "mw submit" flag that was translated from a directive. The Line field is the
// directive's line number. The Name field has no leading dashes.
type Flag struct {
	Name, Value string
	Line        int
}

// A Job is the translation of a script's #SBATCH, #PBS and #BSUB directives.
type Job struct {
	Flags []Flag

	Tasks       int // --ntasks, or the number that follows from other options; 0 if not set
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

	// Notices holds lines that the job prints to its stderr before the script starts.
	Notices []string

	// Options holds the last value of each sbatch option, by its long name.
	Options map[string]string

	nodes       int  // at least 1
	memoryByCPU bool // memory was requested with --mem-per-cpu
	isSbatch    bool // the job is submitted by sbatch, and not by "mw submit --script"
	pbs, lsf    bool // the script expects the variables of these schedulers
	hasTempDir  bool // the script expects SLURM_TMPDIR, and the job can provide it
	umask       string
	startMail   string // the recipient of a mail at the start of the job, if any
}

// A jobBuilder accumulates a Job from directives. Later directives override earlier ones.
type jobBuilder struct {
	Job
	caller Caller
	line   int // 0 for an option that does not come from the script

	memory, perCPU, perGPU           size
	perNode, tasksPerGPU, cpusPerGPU int
	minCPUs                          int
	gpus, gpusPerNode, gpusPerTask   int
	gpusPerSocket                    int
	gpuType                          string
	generic, licenses                []Flag // the "need" flags of --gres and of --licenses
	features, reservations           string
	include, exclude                 []string
	mailTo, pbsJoin                  string
	mailBegin, mailDone, mailFail    bool
	memoryLine, processLine          int
	gpuLine, mailLine, placementLine int
}

// Slurm translates the script's #SBATCH, #PBS and #BSUB directives. It returns nil if there are none.
// Errors include the line number.
func (s Script) Slurm(caller Caller) (*Job, error) {
	if len(s.Sbatch)+len(s.foreignLines(pbsMark))+len(s.foreignLines(lsfMark)) == 0 {
		return nil, nil
	}
	return s.translate(&jobBuilder{caller: caller}, nil)
}

// translate applies the script's directives, and then the given options.
func (s Script) translate(j *jobBuilder, overrides []string) (*Job, error) {
	j.Unsaid, j.Options, j.umask = true, make(map[string]string), j.caller.Umask
	lines := append(joinValues(s.Sbatch), Line{Words: overrides})
	if !ignoresForeign(lines) {
		if err := cmp.Or(j.readForeign(s.foreignLines(pbsMark), pbsOptions), j.readForeign(s.foreignLines(lsfMark), lsfOptions)); err != nil {
			return nil, err
		}
	}
	for _, line := range lines {
		j.line = line.Number
		if err := j.readLine(line.Words); err != nil {
			return nil, atLine(line.Number, err)
		}
	}
	j.pbs, j.lsf = pbsUse().Match(s.Text), lsfUse().Match(s.Text)
	if err := j.finish(); err != nil {
		return nil, err
	}
	j.hasTempDir = j.isSbatch && j.nodes == 1 && bytes.Contains(s.Text, []byte("SLURM_TMPDIR"))
	return &j.Job, nil
}

// joinValues appends each directive that does not start with an option to the previous directive, because
// sbatch lets an option's value follow on the next line.
func joinValues(lines []Line) (joined []Line) {
	for _, line := range lines {
		if n := len(joined); n > 0 && len(line.Words) > 0 && !strings.HasPrefix(line.Words[0], "-") && endsWithOption(joined[n-1].Words) {
			joined[n-1].Words = slices.Concat(joined[n-1].Words, line.Words)
		} else {
			joined = append(joined, line)
		}
	}
	return joined
}

func endsWithOption(words []string) bool {
	return len(words) > 0 && strings.HasPrefix(words[len(words)-1], "-") && !strings.Contains(words[len(words)-1], "=")
}

func atLine(number int, err error) error {
	if number == 0 {
		return err
	}
	return fmt.Errorf("line %d: %w", number, err)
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
		case o.sbatchOnly && j.isSbatch && j.line == 0:
		case o.name == "wrap" && j.isSbatch:
			j.ignore(o.name, "") // Slurm also runs the script instead.
		case o.unsupported != "":
			err = errors.New(o.unsupported)
		case o.read != nil:
			err = o.read(j, value)
		case !o.harmless || !j.isSbatch:
			j.ignore(o.name, value)
		}
		if err != nil {
			return fmt.Errorf("--%s: %w", o.name, err)
		}
		j.Options[cmp.Or(o.aliasOf, o.name)] = value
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

func (j *Job) has(option string) bool {
	_, ok := j.Options[option]
	return ok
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

// finish adds the flags that depend on several options.
func (j *jobBuilder) finish() error {
	j.Flags = slices.Concat(j.Flags, j.generic, j.licenses)
	j.countTasks()
	if j.nodes > 1 {
		j.setFlagAt(j.processLine, "nodes", strconv.Itoa(j.nodes))
	}
	if j.nodes > 1 && j.has("no-kill") { // The death of any worker stops a multi-node task.
		j.ignore("no-kill", "")
	}
	j.addResources()
	if err := j.addConstraint(); err != nil {
		return atLine(j.placementLine, err)
	}
	mail := `echo "$MW_ENDED_ID, exit code $MW_ENDED_EXIT" | mail -s "$MW_ENDED_NAME: $MW_ENDED_STATE" ` + quote(cmp.Or(j.mailTo, j.caller.User))
	if j.mailBegin {
		j.startMail = cmp.Or(j.mailTo, j.caller.User)
	}
	if j.mailDone {
		j.setFlagAt(j.mailLine, "on-success", mail)
	}
	if j.mailFail {
		j.setFlagAt(j.mailLine, "on-failure", mail)
	}
	return nil
}

// countTasks derives the numbers of nodes and tasks from each other and from the GPUs.
func (j *jobBuilder) countTasks() {
	if j.nodes == 0 {
		j.nodes = max(len(j.include), 1)
		if j.perNode > 0 && j.isSbatch { // "mw submit --script" uses one worker unless the script names more.
			j.nodes = max(j.nodes, divideUp(j.Tasks, j.perNode))
		}
	}
	if j.Tasks == 0 {
		j.Tasks = j.nodes * cmp.Or(j.perNode, j.tasksPerGPU*j.nodeGPUs(1))
	}
	if j.Tasks == 0 && j.threadsPerNode() > 0 && (j.has("extra-node-info") || j.hasFixedNodes()) {
		j.Tasks = min(j.nodes*j.threadsPerNode(), maxCount)
	}
	if j.Tasks > 0 {
		j.nodes = min(j.nodes, j.Tasks)
	}
}

// hasFixedNodes reports whether --nodes names one number, and not a range.
func (j *jobBuilder) hasFixedNodes() bool {
	least, most, isRange := strings.Cut(j.Options["nodes"], "-")
	return least != "" && (!isRange || least == most)
}

// topologyOptions lists the options that describe a node's processors, in the order of --extra-node-info.
var topologyOptions = []string{"sockets-per-node", "cores-per-socket", "threads-per-core"}

// threadsPerNode returns the product of the topologyOptions, or 0 if there are none. Only the sbatch
// command applies them.
func (j *jobBuilder) threadsPerNode() (threads int) {
	for _, name := range topologyOptions {
		least, _, _ := strings.Cut(j.Options[name], "-")
		if n, _ := strconv.Atoi(least); n > 0 && j.isSbatch {
			threads = min(max(threads, 1)*min(n, maxCount), maxCount)
		}
	}
	return threads
}

// nodeGPUs returns the number of GPUs for a node with the given number of tasks.
func (j *jobBuilder) nodeGPUs(tasks int) int {
	sockets, _ := strconv.Atoi(j.Options["sockets-per-node"])
	gpus := max(divideUp(j.gpus, j.nodes), j.gpusPerNode, j.gpusPerTask*tasks, j.gpusPerSocket*min(max(sockets, 1), maxCount))
	if gpus == 0 && j.tasksPerGPU > 0 && j.Tasks > 0 {
		return divideUp(tasks, j.tasksPerGPU)
	}
	return gpus
}

// nodeTasks returns the highest number of tasks on one node.
func (j *Job) nodeTasks() int { return max(divideUp(j.Tasks, max(j.nodes, 1)), 1) }

func divideUp(n, by int) int { return (n + by - 1) / by }

// addResources adds the flags for the CPUs, GPUs and memory of each node.
func (j *jobBuilder) addResources() {
	tasks := j.nodeTasks()
	gpus := j.nodeGPUs(tasks)
	if j.has("overcommit") {
		tasks = 1
	}
	cpus := max(tasks*max(j.CPUsPerTask, 1), j.minCPUs, j.cpusPerGPU*gpus)
	if j.has("exclusive") { // The script may rely on the size of the whole node.
		cpus = max(cpus, j.threadsPerNode())
	}
	if j.Tasks > 0 || j.CPUsPerTask > 0 || cpus > 1 {
		j.setFlagAt(j.processLine, "cpus", strconv.Itoa(cpus))
	}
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
	switch {
	case memory.n > 0:
		j.setFlagAt(j.memoryLine, "mem", memory.String())
	case memory.unit != "": // --mem=0 requests all memory of the node
		j.setFlagAt(j.memoryLine, "exclusive", "true")
	}
}

// addConstraint combines the options that select nodes into one flag.
func (j *jobBuilder) addConstraint() error {
	parts := []string{j.features, notation.AnyNode(j.include), j.gpuType, j.reservations}
	if len(j.exclude) > 0 {
		parts = append(parts, "!("+notation.AnyNode(j.exclude)+")")
	}
	expression := notation.AllConstraints(parts...)
	if expression != "" {
		j.setFlagAt(j.placementLine, "constraint", expression)
	}
	return notation.CheckConstraint(expression)
}

// readFeatures applies --constraint. Brackets and counts distribute features over several nodes. They
// are dropped, so that every node must match.
func (j *jobBuilder) readFeatures(value string) error {
	j.features = featureCount().ReplaceAllString(strings.NewReplacer("[", "(", "]", ")").Replace(value), "")
	j.placementLine = j.line
	return notation.CheckConstraint(j.features)
}

// readReservation applies --reservation. The sbatch command treats a reservation as the set of workers
// with the label reservation=NAME.
func (j *jobBuilder) readReservation(value string) error {
	switch j.reservations = ""; {
	case !j.isSbatch:
		j.ignore("reservation", value)
	case value != "":
		j.reservations, j.placementLine = "reservation="+strings.ReplaceAll(value, ",", "|reservation="), j.line
	}
	return notation.CheckConstraint(j.reservations)
}

// readTopology applies --extra-node-info, with a value such as 2:8:1.
func (j *jobBuilder) readTopology(value string) error {
	if !j.isSbatch {
		j.ignore("extra-node-info", value)
		return nil
	}
	for i, count := range strings.SplitN(value, ":", len(topologyOptions)) {
		if count != "*" {
			j.Options[topologyOptions[i]] = count
		}
	}
	return nil
}

// readDistribution checks --distribution, which srun reads from the job's variables.
func (j *jobBuilder) readDistribution(value string) error {
	if !j.isSbatch || strings.HasPrefix(value, "plane") || strings.HasPrefix(value, "arbitrary") {
		j.ignore("distribution", value)
	}
	return nil
}

func toHosts(field func(*jobBuilder) *[]string) func(*jobBuilder, string) error {
	return func(j *jobBuilder, value string) (err error) {
		if strings.Contains(value, "/") {
			return errors.New("a file of host names is not supported: list the names, as in node[1-4],gpu1")
		}
		*field(j), err = notation.ExpandHosts(value)
		j.placementLine = j.line
		return err
	}
}
