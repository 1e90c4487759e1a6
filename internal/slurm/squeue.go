package slurm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// SqueueOptions lists the options of squeue for [ParseOptions].
const SqueueOptions = `account|A= all|a array|r clusters|cluster|M= format|o= Format|O= jobs|j= local long|l me name|n= noconvert
	noheader|h nodelist|w= only-job-state partition|p= sort|S= start states|t= user|users|u= verbose|v`

// MinJobAge is how long squeue and scontrol list a job after it has ended.
const MinJobAge = 5 * time.Minute

// ClusterName is the name of every cluster.
const ClusterName = "mw"

// An Squeue is a parsed squeue command.
type Squeue struct {
	Filter
	options Options
	columns []column[jobAt]
	order   []sortKey
}

// A jobAt is a job at the time of the listing.
type jobAt struct {
	Job
	now time.Time
}

type sortKey struct {
	field[jobAt]
	descending bool
}

// NewSqueue interprets the options of squeue. The defaultFormat parameter is the value of SQUEUE_FORMAT.
func NewSqueue(o Options, me, defaultFormat string) (q Squeue, err error) {
	if q.Filter, err = NewFilter(o, me); err != nil {
		return q, err
	}
	q.IDs, q.options = append(q.IDs, splitList(strings.Join(o.Args, ","))...), o
	format := cmp.Or(defaultFormat, "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R")
	switch {
	case o.Has("long"):
		format = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R"
	case o.Has("start"):
		format, q.States = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R", []State{Pending}
	}
	q.Filter = q.Unfinished()
	if o.Has("Format") {
		q.columns, err = parseLongFormat(o.List("Format"), squeueFields())
	} else {
		q.columns, err = parseFormat(cmp.Or(o.Value("format"), format), squeueFields())
	}
	if err != nil {
		return q, err
	}
	for i, c := range q.columns {
		q.columns[i].whole = strings.IndexByte("MlL", c.letter) >= 0 // durations
	}
	for _, key := range splitList(cmp.Or(o.Value("sort"), "P,t,-Q")) {
		columns, err := parseFormat("%"+strings.TrimLeft(key, "+-"), squeueFields())
		if err != nil || columns[1].value == nil {
			return q, fmt.Errorf("Invalid sort specification: %.40s", key)
		}
		q.order = append(q.order, sortKey{columns[1].field, key[0] == '-'})
	}
	return q, nil
}

// ShowsTimes reports whether the output depends on the start times of running jobs.
func (q Squeue) ShowsTimes() bool { return q.uses("MLSe") }

// ShowsStarts reports whether the output depends on the predicted start times of pending jobs.
func (q Squeue) ShowsStarts() bool { return q.uses("S") }

// ShowsReasons reports whether the output depends on the reasons why jobs are pending.
func (q Squeue) ShowsReasons() bool { return q.uses("rR") }

// uses reports whether one of the fields is printed or sorted by.
func (q Squeue) uses(letters string) bool {
	return slices.ContainsFunc(q.columns, func(c column[jobAt]) bool { return strings.IndexByte(letters, c.letter) >= 0 }) ||
		slices.ContainsFunc(q.order, func(k sortKey) bool { return strings.IndexByte(letters, k.letter) >= 0 })
}

// Format returns the output for jobs that match the filter.
func (q Squeue) Format(jobs []Job, now time.Time) string {
	var rows []jobAt
	for _, j := range jobs {
		parts := []Job{j}
		if q.options.Has("array") || strings.Contains(strings.Join(q.IDs, ""), "_") {
			parts = j.Split()
		}
		for _, part := range parts {
			rows = append(rows, jobAt{part, now})
		}
	}
	slices.SortFunc(rows, q.compare)
	return formatTable(q.options, q.columns, rows, now)
}

func (q Squeue) compare(a, b jobAt) int {
	for _, key := range q.order {
		x, y := key.value(a), key.value(b)
		order := cmp.Compare(x, y)
		if key.letter == 'i' {
			order = compareIDs(a.Job, b.Job)
		} else if strings.Trim(x+y, "0123456789:-") == "" { // numbers and durations
			order = cmp.Or(cmp.Compare(len(x), len(y)), order)
		}
		if key.descending {
			order = -order
		}
		if order != 0 {
			return order
		}
	}
	return compareIDs(a.Job, b.Job)
}

func squeueFields() []field[jobAt] {
	variable := func(name string) func(jobAt) string {
		return func(j jobAt) string { return orNull(j.variable(name)) }
	}
	return []field[jobAt]{
		{'i', "JobArrayID", "JOBID", jobAt.ID},
		{'A', "JobID", "JOBID", jobAt.number},
		{'F', "ArrayJobID", "ARRAY_JOB_ID", func(j jobAt) string { return j.Task.ID.Short() }},
		{'K', "ArrayTaskID", "ARRAY_TASK_ID", func(j jobAt) string { return cmp.Or(j.indexes(), "N/A") }},
		{'j', "Name", "NAME", jobAt.name},
		{'u', "UserName", "USER", jobAt.user},
		{'P', "Partition", "PARTITION", func(j jobAt) string { return j.Task.Spec.QueueName() }},
		{'t', "StateCompact", "ST", func(j jobAt) string { return stateCodes[j.State] }},
		{'T', "State", "STATE", func(j jobAt) string { return string(j.State) }},
		{'r', "Reason", "REASON", func(j jobAt) string { return j.reason(j.now) }},
		{'R', "ReasonList", "NODELIST(REASON)", jobAt.nodesOrReason},
		{'N', "NodeList", "NODELIST", jobAt.nodeList},
		{'B', "BatchHost", "EXEC_HOST", func(j jobAt) string { return cmp.Or(j.Node, "n/a") }},
		{'Y', "SchedNodes", "SCHEDNODES", constant[jobAt]("(null)")},
		{'M', "TimeUsed", "TIME", func(j jobAt) string { return shortDuration(j.elapsed(j.now)) }},
		{'l', "TimeLimit", "TIME_LIMIT", func(j jobAt) string { return limitText(j.TimeLimit(), shortDuration) }},
		{'L', "TimeLeft", "TIME_LEFT", func(j jobAt) string {
			return limitText(j.TimeLimit(), func(d time.Duration) string { return shortDuration(max(0, d-j.elapsed(j.now))) })
		}},
		{'V', "SubmitTime", "SUBMIT_TIME", func(j jobAt) string { return timeText(j.Task.Submitted, "N/A") }},
		{'S', "StartTime", "START_TIME", func(j jobAt) string { return timeText(cmp.Or(j.Start, j.ExpectedStart, j.Task.Next), "N/A") }},
		{'e', "EndTime", "END_TIME", func(j jobAt) string { return timeText(j.expectedEnd(), "N/A") }},
		{'C', "NumCPUs", "CPUS", func(j jobAt) string { return strconv.Itoa(j.cpus()) }},
		{'c', "MinCpus", "MIN_CPUS", func(j jobAt) string { return strconv.Itoa(j.cpus() / j.nodes()) }},
		{'D', "NumNodes", "NODES", func(j jobAt) string { return strconv.Itoa(j.nodes()) }},
		{0, "NumTasks", "TASKS", func(j jobAt) string { return strconv.Itoa(j.count("SLURM_NTASKS")) }},
		{'m', "MinMemory", "MIN_MEMORY", jobAt.memory},
		{'b', "tres-per-node", "TRES_PER_NODE", func(j jobAt) string {
			if n := j.Task.Spec.Needs[task.GPUs]; n > 0 {
				return fmt.Sprint("gres:gpu:", n)
			}
			return "N/A"
		}},
		{0, "tres-alloc", "TRES_ALLOC", jobAt.resources},
		{'f', "Feature", "FEATURES", func(j jobAt) string { return orNull(j.Task.Spec.Constraint) }},
		{'E', "Dependency", "DEPENDENCY", func(j jobAt) string { return orNull(j.dependency()) }},
		{'Q', "PriorityLong", "PRIORITY", jobAt.priority},
		{'p', "Priority", "PRIORITY", jobAt.priority},
		{'y', "Nice", "NICE", jobAt.nice},
		{'Z', "WorkDir", "WORK_DIR", func(j jobAt) string { return orNull(j.Task.Spec.Dir) }},
		{'o', "Command", "COMMAND", func(j jobAt) string { return orNull(j.command()) }},
		{0, "StdOut", "STDOUT", func(j jobAt) string { return j.file(outputVariable) }},
		{0, "StdErr", "STDERR", func(j jobAt) string { return j.file(errorVariable) }},
		{0, "exit_code", "EXIT_CODE", jobAt.exitText},
		{'a', "Account", "ACCOUNT", variable("SLURM_JOB_ACCOUNT")},
		{'q', "QOS", "QOS", variable("SLURM_JOB_QOS")},
		{'k', "Comment", "COMMENT", variable("SLURM_JOB_COMMENT")},
		{'v', "Reservation", "RESERVATION", variable("SLURM_JOB_RESERVATION")},
		{'w', "WCKey", "WCKEY", variable("SLURM_WCKEY")},
	}
}

func (j jobAt) nodesOrReason() string {
	if reason := j.reason(j.now); reason != "None" {
		return "(" + reason + ")"
	}
	return j.nodeList()
}

// expectedEnd returns the job's end, or the time at which a running job reaches its limit.
func (j Job) expectedEnd() time.Time {
	if j.End.IsZero() && !j.Start.IsZero() && j.TimeLimit() > 0 {
		return j.Start.Add(j.TimeLimit())
	}
	return j.End
}

// memory returns the memory request as it was given: per CPU or per node.
func (j Job) memory() string {
	bytes := j.Task.Spec.Needs[task.Memory]
	if j.variable("SLURM_MEM_PER_CPU") != "" {
		bytes /= int64(j.Task.Spec.Demand().Slots())
	}
	if bytes == 0 {
		return "0"
	}
	return sizeText(bytes)
}

// priority returns a positive number, or 0 for a held job.
func (j Job) priority() string {
	if j.reason(time.Time{}) == "JobHeldUser" {
		return "0"
	}
	return strconv.Itoa(j.Task.Spec.Urgency() + task.MaxPriority + 1)
}

func (j Job) nice() string { return strconv.Itoa(-100 * j.Task.Spec.Urgency()) }
