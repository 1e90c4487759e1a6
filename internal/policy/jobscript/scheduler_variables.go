package jobscript

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// Variables returns the scheduler's environment variables that are known at submit time. The wrapper
// from [Script.Argv] sets the others for each attempt. The spec s must be final, because
// command-line flags may override the directives. For an array, the elements parameter is the
// number of elements that run.
func (j *Job) Variables(s task.Spec, elements int, caller Caller) map[string]string {
	cpus, nodes := max(int(s.Needs[task.CPUs]), 1), max(s.Nodes, 1)
	v := map[string]string{
		"SLURM_JOB_NAME":      s.Name,
		"SLURM_JOB_PARTITION": s.QueueName(),
		"SLURM_JOB_USER":      caller.User,
		"SLURM_SUBMIT_DIR":    caller.Dir,
		"SLURM_SUBMIT_HOST":   caller.Host,

		"SLURM_CLUSTER_NAME": "mw", "SLURM_NODE_ALIASES": "(null)", "SLURM_TOPOLOGY_ADDR_PATTERN": "node",
		"SLURM_NODEID": "0", "SLURM_PROCID": "0", "SLURM_LOCALID": "0", "SLURM_GTIDS": "0", "SLURM_PRIO_PROCESS": "0",
		"SLURM_JOB_NUM_NODES": strconv.Itoa(nodes), "SLURM_NNODES": strconv.Itoa(nodes),
		"SLURM_JOB_CPUS_PER_NODE": distribute(cpus*nodes, nodes), "SLURM_CPUS_ON_NODE": strconv.Itoa(cpus),
		"SLURM_TASKS_PER_NODE": distribute(max(j.Tasks, nodes), nodes),
	}
	if j.Tasks > 0 {
		v["SLURM_NTASKS"], v["SLURM_NPROCS"] = strconv.Itoa(j.Tasks), strconv.Itoa(j.Tasks)
	}
	switch {
	case j.isSbatch && j.CPUsPerTask > 0:
		v["SLURM_CPUS_PER_TASK"] = strconv.Itoa(j.CPUsPerTask)
	case !j.isSbatch && (j.CPUsPerTask > 0 || s.Needs[task.CPUs] > 0 && j.Tasks == 0):
		v["SLURM_CPUS_PER_TASK"] = strconv.Itoa(max(cpus/j.nodeTasks(), 1))
	}
	switch mem := int(s.Needs[task.Memory] >> 20); {
	case mem > 0 && j.memoryByCPU:
		v["SLURM_MEM_PER_CPU"] = strconv.Itoa(mem / cpus)
	case mem > 0:
		v["SLURM_MEM_PER_NODE"] = strconv.Itoa(mem)
	}
	if n := s.Needs[task.GPUs]; n > 0 {
		v["SLURM_GPUS_ON_NODE"] = strconv.FormatInt(n, 10)
		if !j.isSbatch {
			v["SLURM_GPUS"] = strconv.FormatInt(n*int64(nodes), 10)
		}
		if j.has("mem-per-gpu") {
			v["SLURM_MEM_PER_GPU"] = strconv.FormatInt(s.Needs[task.Memory]>>20/n, 10)
		}
	}
	if a := s.Array; a != nil {
		v["SLURM_ARRAY_TASK_COUNT"] = strconv.Itoa(elements)
		v["SLURM_ARRAY_TASK_MIN"] = strconv.Itoa(a.First)
		v["SLURM_ARRAY_TASK_MAX"] = strconv.Itoa(a.Number(a.Count - 1))
		v["SLURM_ARRAY_TASK_STEP"] = strconv.Itoa(max(a.Step, 1))
	}
	j.addOptionVariables(v)
	j.addForeignVariables(v, s, caller)
	return v
}

// distribute formats the number of items on each node, as in "3(x2),2".
func distribute(items, nodes int) string {
	var parts []string
	for _, group := range [][2]int{{items/nodes + 1, items % nodes}, {items / nodes, nodes - items%nodes}} {
		switch each, count := group[0], group[1]; {
		case count == 1:
			parts = append(parts, strconv.Itoa(each))
		case count > 1:
			parts = append(parts, fmt.Sprintf("%d(x%d)", each, count))
		}
	}
	return strings.Join(parts, ",")
}

// optionVariables maps options to the variables that repeat their values.
var optionVariables = map[string]string{
	"account": "SLURM_JOB_ACCOUNT", "qos": "SLURM_JOB_QOS", "reservation": "SLURM_JOB_RESERVATION", "dependency": "SLURM_JOB_DEPENDENCY",
	"comment": "SLURM_JOB_COMMENT", "wckey": "SLURM_WCKEY", "export": "SLURM_EXPORT_ENV", "profile": "SLURM_PROFILE", "distribution": "SLURM_DISTRIBUTION",
	"cpus-per-gpu": "SLURM_CPUS_PER_GPU", "gpu-bind": "SLURM_GPU_BIND", "gpu-freq": "SLURM_GPU_FREQ", "gpus": "SLURM_GPUS",
	"gpus-per-node": "SLURM_GPUS_PER_NODE", "gpus-per-socket": "SLURM_GPUS_PER_SOCKET", "gpus-per-task": "SLURM_GPUS_PER_TASK",
	"ntasks-per-core": "SLURM_NTASKS_PER_CORE", "ntasks-per-gpu": "SLURM_NTASKS_PER_GPU", "ntasks-per-node": "SLURM_NTASKS_PER_NODE",
	"ntasks-per-socket": "SLURM_NTASKS_PER_SOCKET", "threads-per-core": "SLURM_THREADS_PER_CORE", "hint": "SLURM_HINT",
}

func (j *Job) addOptionVariables(v map[string]string) {
	for option, name := range optionVariables {
		if value := j.Options[option]; value != "" {
			v[name] = value
		}
	}
	if slices.Contains([]string{"nomultithread", "memory_bound", "compute_bound"}, j.Options["hint"]) {
		v["SLURM_THREADS_PER_CORE"] = "1"
	}
	if j.has("overcommit") {
		v["SLURM_OVERCOMMIT"] = "1"
	}
	if mode := j.Options["open-mode"]; mode != "" {
		v["SLURM_OPEN_MODE"] = mode[:1]
	}
	if size, ok := strings.CutPrefix(j.Options["distribution"], "plane="); ok {
		v["SLURM_DISTRIBUTION"], v["SLURM_DIST_PLANESIZE"] = "plane", size
	}
	if bind := j.Options["mem-bind"]; bind != "" {
		settings, list, _ := strings.Cut(bind, ":")
		v["SBATCH_MEM_BIND"], v["SBATCH_MEM_BIND_VERBOSE"], v["SBATCH_MEM_BIND_LIST"] = bind, "quiet", list
		for word := range strings.SplitSeq(settings, ",") {
			switch word {
			case "verbose", "quiet":
				v["SBATCH_MEM_BIND_VERBOSE"] = word
			case "prefer":
				v["SBATCH_MEM_BIND_PREFER"] = word
			default:
				v["SBATCH_MEM_BIND_TYPE"] = word
			}
		}
	}
}

func (j *Job) addForeignVariables(v map[string]string, s task.Spec, caller Caller) {
	nodes, cpus := max(s.Nodes, 1), max(int(s.Needs[task.CPUs]), 1)
	if j.pbs {
		maps.Copy(v, map[string]string{
			"PBS_O_WORKDIR": caller.Dir, "PBS_O_HOST": caller.Host, "PBS_O_LOGNAME": caller.User, "PBS_ENVIRONMENT": "PBS_BATCH",
			"PBS_JOBNAME": s.Name, "PBS_QUEUE": s.QueueName(), "PBS_O_QUEUE": s.QueueName(), "NCPUS": strconv.Itoa(cpus),
			"PBS_NUM_NODES": strconv.Itoa(nodes), "PBS_NUM_PPN": strconv.Itoa(j.nodeTasks()), "PBS_NP": strconv.Itoa(nodes * j.nodeTasks()),
		})
	}
	if j.lsf {
		maps.Copy(v, map[string]string{
			"LS_SUBCWD": caller.Dir, "LSB_SUB_HOST": caller.Host, "LSB_JOBNAME": s.Name, "LSB_QUEUE": s.QueueName(),
			"LSB_DJOB_NUMPROC": strconv.Itoa(nodes * cpus), "LSB_MAX_NUM_PROCESSORS": strconv.Itoa(nodes * cpus),
		})
	}
}

// slurmJobVariables is shell code that sets the Slurm variables that differ per task and attempt.
// An array element gets a unique numeric job ID, because scripts do arithmetic with it.
const slurmJobVariables = `n=${MW_TASK_ID#task-}; while [ "${n#0?}" != "$n" ]; do n=${n#0}; done
if [ "$MW_INDEX" ]; then
  export SLURM_ARRAY_JOB_ID=$n SLURM_ARRAY_TASK_ID=$MW_INDEX
  n=$(printf %s%09d $n $MW_INDEX)
fi
h=${MW_NODES%%,*}
[ "$MW_JOB" ] || { h=$(uname -n); h=${h%%.*}; export MW_NODES=$h SLURM_JOB_NODELIST=$h SLURM_NODELIST=$h; }
export SLURM_JOB_ID=$n SLURM_JOBID=$n SLURMD_NODENAME=$h
export SLURM_TOPOLOGY_ADDR=$h SLURM_TASK_PID=$$ SLURM_JOB_UID=$(id -u) SLURM_JOB_GID=$(id -g) ENVIRONMENT=BATCH
[ $MW_ATTEMPT = 1 ] || export SLURM_RESTART_COUNT=$((MW_ATTEMPT-1))
[ -z "$SLURM_GPUS_ON_NODE" ] || export SLURM_JOB_GPUS=${CUDA_VISIBLE_DEVICES:-$ROCR_VISIBLE_DEVICES}
[ -z "$MW_CPUS" ] || [ "$MW_JOB" ] || export SLURM_JOB_CPUS_PER_NODE=$MW_CPUS${SLURM_JOB_CPUS_PER_NODE#$SLURM_CPUS_ON_NODE} SLURM_CPUS_ON_NODE=$MW_CPUS
[ -w "$TMPDIR" ] || export TMPDIR=/tmp
`

// tempDir is shell code that provides the directory which many clusters add to Slurm. It is next to
// the job's file, so the worker removes it after the attempt.
const tempDir = `export SLURM_TMPDIR="${MW_JOB:?}.tmp"; mkdir -m 700 "$SLURM_TMPDIR" || exit
`

// hostFile is shell code that lists each node once per task in the file $hosts. The file is deleted
// immediately and stays open, so that nothing has to be cleaned up.
const hostFile = `hosts=$(mktemp) || exit
for h in $(echo "$MW_NODES" | tr , ' '); do i=0; while [ $((i += 1)) -le %d ]; do echo $h; done; done > "$hosts"
exec 4< "$hosts"; rm "$hosts"; hosts=/proc/$$/fd/4
`

const (
	pbsJobVariables = `export PBS_JOBID=$SLURM_JOB_ID PBS_NODEFILE=$hosts PBS_O_HOME="$HOME" PBS_O_PATH="$PATH"
[ -z "$MW_INDEX" ] || export PBS_ARRAYID=$MW_INDEX PBS_ARRAY_INDEX=$MW_INDEX
`
	lsfJobVariables = `export LSB_JOBID=${SLURM_ARRAY_JOB_ID-$SLURM_JOB_ID} LSB_JOBINDEX=${MW_INDEX-0} LSB_DJOB_HOSTFILE=$hosts LSB_HOSTS="$(echo $(cat $hosts))"
`
)

// attemptVariables returns the shell code that sets the job's variables for one attempt.
func (j *Job) attemptVariables() string {
	code := slurmJobVariables
	if j.hasTempDir {
		code += tempDir
	}
	if j.pbs || j.lsf {
		code += fmt.Sprintf(hostFile, j.nodeTasks())
	}
	if j.pbs {
		code += pbsJobVariables
	}
	if j.lsf {
		code += lsfJobVariables
	}
	return code
}

var (
	pbsUse = lazyregexp.New(`(?m)^#PBS\s|\bPBS_[A-Z]`)
	lsfUse = lazyregexp.New(`(?m)^#BSUB\s|\bLSB_[A-Z]|\bLS_SUBCWD\b`)

	// variableUse matches a reference to a scheduler's variable, and the operator of a default value.
	variableUse = lazyregexp.New(`\$\{?((?:SLURMD?|PBS|LSB|SGE)_\w+|LS_SUBCWD|NSLOTS|JOB_ID)(:?[-=+])?`)
	assignment  = lazyregexp.New(`\b(\w+)=`)
	commentLine = lazyregexp.New(`(?m)^\s*#.*$`)

	// stepVariable matches the variables that srun sets for its ranks.
	stepVariable = lazyregexp.New(`^SLURM_(STEP|SRUN|LAUNCH|CPU_BIND)`)
)

// UnsetVariables returns the sorted names of the scheduler variables that the script reads without a
// default, and that its task will not have. The job may be nil. The spec must be final.
func (s Script) UnsetVariables(job *Job, spec task.Spec) (names []string) {
	code := commentLine().ReplaceAllString(string(s.Text), "")
	set := make(map[string]bool)
	assigning := code
	if job != nil {
		assigning += job.attemptVariables()
	}
	for _, match := range assignment().FindAllStringSubmatch(assigning, -1) {
		set[match[1]] = true
	}
	if spec.Array == nil {
		for _, name := range []string{"SLURM_ARRAY_JOB_ID", "SLURM_ARRAY_TASK_ID", "PBS_ARRAYID", "PBS_ARRAY_INDEX"} {
			set[name] = strings.Contains(code, name+"=")
		}
	}
	for _, match := range variableUse().FindAllStringSubmatch(code, -1) {
		name := match[1]
		_, given := spec.Env[name]
		hasDefault := match[2] != "" && match[0][1] == '{'
		if !given && !set[name] && !hasDefault && !(stepVariable().MatchString(name) && srunCall().MatchString(code)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
