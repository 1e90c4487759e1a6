package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/launch/srun"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/task"
)

// ParseScontrol parses the arguments of scontrol. The warning lists the ignored options, and may be empty.
func ParseScontrol(args []string) (o Options, warning string, err error) {
	all := srun.SlurmOptions(srun.Scontrol)
	known := make([]optionSyntax, len(all))
	for i, option := range all {
		known[i] = optionSyntax{option.Name, strings.Fields(option.Name + " " + option.Letter), option.NeedsValue, option.Abbreviation}
	}
	if o, err = parseOptions(known, args); err != nil {
		return o, "", err
	}
	var given []srun.OptionSetting
	for _, option := range all {
		for _, value := range o.values[option.Name] {
			err = cmp.Or(err, option.Check(srun.Scontrol))
			given = append(given, srun.OptionSetting{SlurmOption: option, Value: value})
		}
	}
	return o, srun.OptionWarning(srun.Scontrol, given), err
}

// Version is the version of Slurm whose commands this package follows.
const Version = "22.05.0"

// record formats the lines of one entry of "scontrol show".
func record(oneLine bool, lines ...string) string {
	for i, line := range lines {
		lines[i] = fit(line, 0, false, "")
	}
	if oneLine {
		return strings.Join(lines, " ") + "\n"
	}
	return strings.Join(lines, "\n   ") + "\n\n"
}

// ShowJobs returns the output of "scontrol show job".
func ShowJobs(jobs []Job, oneLine bool, now time.Time) string {
	if len(jobs) == 0 {
		return "No jobs in the system\n"
	}
	var b strings.Builder
	for _, j := range slices.SortedFunc(slices.Values(jobs), compareIDs) {
		spec, id, requeue, restarts := j.Task.Spec, "JobId="+j.number(), 1, j.Task.Attempts
		if j.Positions != nil {
			id += fmt.Sprintf(" ArrayJobId=%s ArrayTaskId=%s", j.Task.ID.Short(), j.indexes())
		}
		if spec.AtMostOnce {
			requeue = 0
		}
		if j.State.Ended() {
			restarts = max(0, restarts-1)
		}
		b.WriteString(record(oneLine,
			id+" JobName="+j.name(),
			"UserId="+j.user(),
			fmt.Sprintf("Priority=%s Nice=%s Account=%s QOS=%s", j.priority(), j.nice(), orNull(j.Account()), orNull(j.variable("SLURM_JOB_QOS"))),
			fmt.Sprintf("JobState=%s Reason=%s Dependency=%s", j.State, j.reason(now), orNull(j.dependency())),
			fmt.Sprintf("Requeue=%d Restarts=%d BatchFlag=1 Reboot=0 ExitCode=%s", requeue, restarts, j.exitText()),
			fmt.Sprintf("RunTime=%s TimeLimit=%s TimeMin=N/A", longDuration(j.elapsed(now)), limitText(j.TimeLimit(), longDuration)),
			"SubmitTime="+timeText(j.Task.Submitted, "Unknown"),
			fmt.Sprintf("StartTime=%s EndTime=%s", timeText(j.Start, "Unknown"), timeText(j.expectedEnd(), "Unknown")),
			"Partition="+spec.QueueName(),
			"NodeList="+j.nodeList(),
			fmt.Sprintf("NumNodes=%d NumCPUs=%d NumTasks=%d CPUs/Task=%d", j.nodes(), j.cpus(), max(j.count("SLURM_NTASKS"), j.nodes()), j.count("SLURM_CPUS_PER_TASK")),
			"TRES="+j.resources(),
			"Features="+orNull(spec.Constraint),
			"Command="+orNull(j.command()),
			"WorkDir="+orNull(spec.Dir),
			"StdErr="+orNull(j.file(errorVariable)),
			"StdOut="+orNull(j.file(outputVariable)),
		))
	}
	return b.String()
}

// ShowPartitions returns the output of "scontrol show partition" for the named partitions, or for all.
func (c Cluster) ShowPartitions(names []string, oneLine bool) string {
	var b strings.Builder
	for _, name := range c.partitions() {
		if !allows(names, name) {
			continue
		}
		g, cpus, memory := c.group(name), 0, int64(0)
		for _, n := range g.nodes {
			cpus, memory = cpus+n.Slots, memory+n.Offers[task.Memory]>>20<<20
		}
		b.WriteString(record(oneLine,
			"PartitionName="+name,
			"AllowGroups=ALL AllowAccounts=ALL AllowQos=ALL",
			"AllocNodes=ALL Default="+map[bool]string{true: "YES", false: "NO"}[name == task.DefaultQueue],
			"DefaultTime="+settingText(g.settings.DefaultTimeout, longDuration, "NONE"),
			"MaxNodes=UNLIMITED MaxTime="+settingText(g.settings.MaxTimeout, longDuration, "UNLIMITED")+" MinNodes=0 LLN=NO MaxCPUsPerNode=UNLIMITED",
			"Nodes="+orNull(g.names()),
			fmt.Sprintf("State=%s TotalCPUs=%d TotalNodes=%d", map[bool]string{false: "UP", true: "DOWN"}[g.settings.Paused], cpus, len(g.nodes)),
			"DefMemPerNode=UNLIMITED MaxMemPerNode=UNLIMITED",
			fmt.Sprintf("TRES=cpu=%d,mem=%s,node=%d", cpus, sizeText(memory), len(g.nodes)),
		))
	}
	return b.String()
}

// ShowNodes returns the output of "scontrol show node" for the named nodes, or for all.
func (c Cluster) ShowNodes(names []string, oneLine bool) string {
	var b strings.Builder
	for _, n := range c.Nodes {
		if !allows(names, n.Name) {
			continue
		}
		state, _ := n.state()
		lines := []string{
			"NodeName=" + n.Name,
			fmt.Sprintf("CPUAlloc=%d CPUEfctv=%d CPUTot=%[2]d", min(n.Busy, n.Slots), n.Slots),
			"AvailableFeatures=" + n.features(),
			"Gres=" + n.gres(),
			"NodeHostName=" + cmp.Or(n.Host, n.Name),
			"RealMemory=" + n.megabytes(),
			"State=" + strings.Replace(strings.ToUpper(state), "*", "+NOT_RESPONDING", 1),
			"Partitions=" + strings.Join(slices.DeleteFunc(c.partitions(), func(name string) bool { return !allows(n.Queues, name) }), ","),
		}
		if n.GPUs != nil {
			lines = append(lines, "GresUsed="+n.usedGres())
		}
		if n.State != ops.WorkerAlive {
			lines = append(lines, "Reason="+n.reason())
		}
		b.WriteString(record(oneLine, lines...))
	}
	return b.String()
}

// ShowConfig returns the output of "scontrol show config".
func ShowConfig(now time.Time) string {
	text := fmt.Sprintf("Configuration data as of %s\n", timeText(now, ""))
	for _, setting := range [][2]any{
		{"ClusterName", ClusterName}, {"MaxArraySize", task.MaxElements}, {"MinJobAge", fmt.Sprint(MinJobAge.Seconds(), " sec")},
		{"SchedulerTimeSlice", "1 sec"}, // Toil derives its polling interval from this setting.
		{"SLURM_VERSION", Version},
	} {
		text += fmt.Sprintf("%-23s = %v\n", setting[0], setting[1])
	}
	return text
}

// ParseSettings parses the KEY=VALUE arguments of "scontrol update". The keys are in lower case.
// KEY+=VALUE and KEY-=VALUE mean KEY=+VALUE and KEY=-VALUE for the key TimeLimit.
// The warnings describe values whose effect the user may not expect.
func ParseSettings(args []string) (settings map[string]string, warnings []string, err error) {
	settings = make(map[string]string)
	var isMinusOne bool // the last time limit is spelled TimeLimit=-1
	for i := 0; i < len(args); i++ {
		key, value, ok := strings.Cut(args[i], "=")
		if !ok && i == 0 && len(args) > 1 { // as in "update job 42"
			i, value = 1, args[1]
		} else if !ok {
			return nil, nil, fmt.Errorf("Invalid input: %.40s: want KEY=VALUE", args[i])
		}
		if name := strings.TrimRight(key, "+-"); strings.EqualFold(name, "timelimit") {
			isMinusOne = key == name && value == "-1"
			key, value = name, key[len(name):]+value
		}
		settings[cmp.Or(Keyword(key, "jobid", "nodename"), strings.ToLower(key))] = value
	}
	if isMinusOne { // The value means "no limit", as it does for sbatch.
		settings["timelimit"] = "UNLIMITED"
		warnings = append(warnings, "TimeLimit=-1 removes the time limit, but Slurm subtracts one minute: "+
			"write TimeLimit=UNLIMITED to remove the limit, or TimeLimit-=1 to subtract a minute")
	}
	if list, ok := settings["partition"]; ok {
		first, rest, _ := strings.Cut(list, ",")
		if first == "" {
			warnings = append(warnings, "Partition has an empty name, which selects the default partition")
		}
		if rest != "" {
			warnings = append(warnings, fmt.Sprintf("ignored all partitions but the first, because a job has only one: %.400s", rest))
		}
	}
	if nice, ok := settings["nice"]; ok && nice == "" {
		warnings = append(warnings, "Nice has no value, which means Nice=100")
	}
	return settings, warnings, nil
}

// IsRelative reports whether the settings change a job's time limit by an amount, as in TimeLimit=+10.
func IsRelative(settings map[string]string) bool {
	return strings.IndexAny(settings["timelimit"], "+-") == 0
}

// JobEdit converts the settings of "scontrol update JobId=…" to an edit. The limit parameter is the job's current
// time limit, or 0 for none. It is needed only if [IsRelative] is true.
func JobEdit(settings map[string]string, limit time.Duration, now time.Time) (e task.Edit, err error) {
	var args []string
	for key, value := range settings {
		option := map[string]string{"timelimit": "time", "partition": "partition", "nice": "nice", "starttime": "begin"}[key]
		if key == "timelimit" && IsRelative(settings) {
			value = value[1:]
		}
		if option != "" {
			args = append(args, "--"+option+"="+value)
		} else if key != "jobid" {
			return e, fmt.Errorf("Update of this parameter is not supported: %.40s: mw can change TimeLimit, Partition, Nice and StartTime", key)
		}
	}
	in, err := jobscript.ParseInvocation(args, func(string) (string, bool) { return "", false })
	if err != nil {
		return e, err
	}
	s, err := NewSubmission(in, jobscript.Script{Name: "edit", Text: []byte(":"), Interpreter: []string{"sh"}}, jobscript.Caller{Dir: "/"}, now)
	if err == nil && IsRelative(settings) {
		s.Spec.Timeout, err = shiftLimit(limit, settings["timelimit"][0], time.Duration(s.Spec.Timeout))
	}
	if _, ok := settings["timelimit"]; ok {
		e.Timeout = &s.Spec.Timeout
	}
	if _, ok := settings["partition"]; ok {
		e.Queue = s.Spec.QueueName()
	}
	if _, ok := settings["nice"]; ok {
		e.Priority = &s.Spec.Priority
	}
	if _, ok := settings["starttime"]; ok {
		if e.At = s.Spec.At; e.At.IsZero() {
			e.Delay = &s.Spec.Delay
		}
	}
	return e, err
}

// shiftLimit adds an amount to a time limit, or subtracts it if the sign is '-'.
func shiftLimit(limit time.Duration, sign byte, amount time.Duration) (task.Duration, error) {
	switch {
	case amount == 0:
		return 0, errors.New("TimeLimit needs an amount of time after + or -, such as +30")
	case limit == 0:
		return 0, errors.New("the job has no time limit to add to or subtract from: give an absolute TimeLimit")
	case sign != '-':
		return task.Duration(limit + amount), nil
	case amount >= limit:
		return 0, fmt.Errorf("the job's time limit is only %s", longDuration(limit))
	}
	return task.Duration(limit - amount), nil
}
