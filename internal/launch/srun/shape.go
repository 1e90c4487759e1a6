package srun

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/syntax/notation"
)

// maxRanks is the largest number of ranks in a step, and of any other count in an option.
const maxRanks = 1 << 16

// A shape describes what a step needs from its job.
type shape struct {
	required, allowed []int // node indexes, in ascending order
	nodes, tasks      int
	perNode           int // the most ranks on one node; 0 means no limit
	cpusPerTask       int
	gpusPerTask       int
	gpusPerNode       int // -1 if the ranks see all GPUs of the job and claim none
	jobGPUs           int // per node
	binding           gpuBinding
	overcommit        bool
	cyclic            bool
}

// counts reads numbers from a command line, and keeps the first error.
type counts struct {
	CommandLine
	err error
}

// of returns an option's number, or the fallback if the option is absent. A GPU type before a colon is ignored.
func (c *counts) of(name string, least, fallback int) int {
	text, ok := c.Options[name]
	if !ok {
		return fallback
	}
	if strings.HasPrefix(name, "gpus") {
		text = text[strings.LastIndex(text, ":")+1:]
	}
	return c.parse(name, text, least)
}

func (c *counts) parse(name, text string, least int) int {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > maxRanks {
		c.err = cmp.Or(c.err, fmt.Errorf("--%s is %.40q, want a number from %d to %d", name, c.Options[name], least, maxRanks))
		return least
	}
	return n
}

// gresGPUs returns the GPUs per node in --gres, or -1.
func (c *counts) gresGPUs() int {
	for entry := range strings.SplitSeq(c.Options["gres"], ",") {
		parts := strings.Split(strings.TrimPrefix(strings.TrimPrefix(entry, "gres:"), "gres/"), ":")
		switch last := parts[len(parts)-1]; {
		case entry == "none":
			return 0
		case parts[0] != "gpu":
		case strings.Trim(last, "0123456789") != "":
			return 1
		default:
			return c.parse("gres", last, 0)
		}
	}
	return -1
}

// newShape combines the options with the defaults that the job's variables provide. The warning may be empty.
func newShape(line CommandLine, getenv func(string) string, job *step.Job) (s shape, warning string, err error) {
	c := &counts{CommandLine: line}
	inherited := func(name string) int {
		text := getenv(name)
		n, _ := strconv.Atoi(text[strings.LastIndex(text, ":")+1:])
		return min(max(n, 0), maxRanks)
	}
	if s.required, s.allowed, err = selectNodes(line, c.of("relative", 0, 0), job.Nodes); err != nil {
		return s, "", err
	}
	least := 1
	if s.nodes = len(s.allowed); line.Has("nodes") {
		from, to, isRange := strings.Cut(line.Options["nodes"], "-")
		least = c.parse("nodes", from, 1)
		if s.nodes = least; isRange {
			s.nodes = max(least, min(c.parse("nodes", to, least), len(s.allowed)))
		}
	}
	if s.nodes > len(s.allowed) {
		return s, "", cmp.Or(c.err, fmt.Errorf("Only allocated %d nodes asked for %d", len(s.allowed), s.nodes)) //lint:ignore ST1005 Slurm's text
	}
	s.nodes = max(s.nodes, len(s.required))
	s.perNode = c.of("ntasks-per-node", 1, 0)
	s.tasks = c.of("ntasks", 1, cmp.Or(s.nodes*s.perNode, s.nodes*inherited("SLURM_NTASKS_PER_NODE"), inherited("SLURM_NTASKS"), s.nodes))
	if !line.Has("ntasks") && s.perNode == 0 && inherited("SLURM_NTASKS") > 0 && s.nodes == len(job.Nodes) {
		s.tasks = inherited("SLURM_NTASKS")
	}
	var warnings []string
	if line.Has("ntasks-per-gpu") && !line.Has("ntasks") && s.perNode == 0 {
		gpus := c.of("gpus-per-node", 0, c.gresGPUs())
		if gpus < 0 {
			gpus = job.GPUs
		}
		optional := &counts{CommandLine: line} // The step fails only if its GPU binding needs this value.
		if perGPU := optional.of("ntasks-per-gpu", 1, 1); optional.err != nil {
			warnings = append(warnings, "ignored an invalid value: "+optional.err.Error())
		} else {
			s.tasks = cmp.Or(perGPU*c.of("gpus", 0, gpus*s.nodes), s.tasks)
		}
	}
	if s.tasks < least {
		warnings = append(warnings, fmt.Sprintf("can't run %d processes on %d nodes, setting nnodes to %[1]d", s.tasks, least))
	}
	warning = strings.Join(warnings, "; ")
	s.nodes = min(s.nodes, s.tasks)
	if s.perNode > 0 && !line.Has("nodes") {
		s.nodes = max(min(s.nodes, (s.tasks+s.perNode-1)/s.perNode), len(s.required))
	}
	s.cpusPerTask, s.gpusPerTask = c.of("cpus-per-task", 1, max(inherited("SRUN_CPUS_PER_TASK"), 1)), c.of("gpus-per-task", 0, 0)
	s.gpusPerNode = c.of("gpus-per-node", 0, c.gresGPUs())
	if line.Has("gpus") {
		s.gpusPerNode = (c.of("gpus", 0, 0) + s.nodes - 1) / s.nodes
	}
	if s.binding, err = readGPUBinding(line, getenv); err != nil {
		return s, "", err
	}
	s.jobGPUs = job.GPUs
	s.overcommit = line.Has("overcommit") || getenv("SLURM_OVERCOMMIT") != ""
	distribution := cmp.Or(line.Options["distribution"], getenv("SLURM_DISTRIBUTION"))
	s.cyclic = strings.HasPrefix(distribution, "cyclic")
	switch {
	case c.err != nil:
		return s, "", c.err
	case s.tasks > maxRanks:
		return s, "", fmt.Errorf("the step has %d tasks, but at most %d are allowed", s.tasks, maxRanks)
	case len(s.required) > s.nodes:
		return s, "", fmt.Errorf("--nodelist names %d nodes, but the step has only %d tasks", len(s.required), s.tasks)
	case strings.HasPrefix(distribution, "arbitrary"), strings.HasPrefix(distribution, "plane"):
		return s, "", errors.New("--distribution must be block or cyclic")
	}

	// The job's requests per task apply to a step only if they fit.
	if wider := s; !line.Has("cpus-per-task") && inherited("SRUN_CPUS_PER_TASK") == 0 {
		if wider.cpusPerTask = max(inherited("SLURM_CPUS_PER_TASK"), 1); wider.place(wholeJob(job)) != nil {
			s = wider
		}
	}
	if wider := s; !line.Has("gpus-per-task") && s.gpusPerNode < 0 {
		if wider.gpusPerTask = inherited("SLURM_GPUS_PER_TASK"); wider.place(wholeJob(job)) != nil {
			s = wider
		}
	}
	parts := s.place(wholeJob(job))
	if parts == nil {
		return s, warning, s.misfit(job)
	}
	return s, warning, s.binding.check(len(s.partGPUs(parts[0])))
}

// misfit explains why the step cannot fit into the job.
func (s shape) misfit(job *step.Job) error {
	cpusOnly := s
	if cpusOnly.gpusPerTask, cpusOnly.gpusPerNode = 0, -1; cpusOnly.place(wholeJob(job)) != nil {
		return fmt.Errorf("the step needs more GPUs than the job's %d per node", job.GPUs)
	}
	if s.perNode > 0 && s.perNode*s.nodes < s.tasks {
		return fmt.Errorf("%d tasks do not fit on %d nodes with --ntasks-per-node=%d", s.tasks, s.nodes, s.perNode)
	}
	return fmt.Errorf("more processors requested than permitted: the step needs %d CPUs on %d nodes, and the job has %d per node; request more, or pass --overcommit",
		s.tasks*s.cpusPerTask, s.nodes, job.Nodes[0].CPUs)
}

// selectNodes applies --nodelist and --exclude. A node has two names: its own and its worker's.
func selectNodes(line CommandLine, first int, nodes []step.Node) (required, allowed []int, err error) {
	include, err := notation.ExpandHosts(line.Options["nodelist"])
	exclude, excludeErr := notation.ExpandHosts(line.Options["exclude"])
	if err = cmp.Or(err, excludeErr); err != nil {
		return nil, nil, err
	}
	find := func(name string) int {
		if i := slices.IndexFunc(nodes, func(n step.Node) bool { return n.Name == name }); i >= 0 {
			return i
		}
		return slices.IndexFunc(nodes, func(n step.Node) bool { return n.Worker == name })
	}
	for i := first; i < len(nodes); i++ {
		allowed = append(allowed, i)
	}
	for _, name := range exclude {
		excluded := find(name)
		allowed = slices.DeleteFunc(allowed, func(i int) bool { return i == excluded })
	}
	for _, name := range include {
		if required = append(required, find(name)); !slices.Contains(allowed, find(name)) {
			return nil, nil, fmt.Errorf("--nodelist: %.80q is excluded, or is not a node of this job", name)
		}
	}
	if len(allowed) == 0 {
		return nil, nil, errors.New("--exclude and --relative leave no node of this job")
	}
	slices.Sort(required)
	return slices.Compact(required), allowed, nil
}

// A vacancy lists the CPUs and GPUs of a node that no step uses.
type vacancy struct{ cpus, gpus []int }

func wholeJob(job *step.Job) []vacancy {
	all := make([]vacancy, len(job.Nodes))
	for i, n := range job.Nodes {
		all[i] = vacancy{upTo(n.CPUs), upTo(job.GPUs)}
	}
	return all
}

func upTo(n int) (numbers []int) {
	for i := range n {
		numbers = append(numbers, i)
	}
	return numbers
}

// A part is the share of a step that runs on one node.
type part struct {
	node    int
	ranks   []int
	vacancy // what the part claims
}

// room returns how many ranks fit into a vacancy. With isHard, it applies --overcommit.
func (s shape) room(v vacancy, isHard bool) int {
	n := len(v.cpus) / s.cpusPerTask
	switch {
	case len(v.gpus) < s.gpusPerNode:
		return 0
	case s.overcommit && isHard && len(v.cpus) > 0:
		n = s.tasks
	}
	if s.gpusPerTask > 0 {
		n = min(n, len(v.gpus)/s.gpusPerTask)
	}
	return min(n, cmp.Or(s.perNode, n))
}

// place lays out the step in the given vacancies, or returns nil if it does not fit.
func (s shape) place(free []vacancy) []part {
	room := func(node int) int { return s.room(free[node], true) }
	others := slices.DeleteFunc(slices.Clone(s.allowed), func(node int) bool { return room(node) == 0 || slices.Contains(s.required, node) })
	if len(s.required)+len(others) < s.nodes || slices.ContainsFunc(s.required, func(node int) bool { return room(node) == 0 }) {
		return nil
	}
	if parts := s.spread(slices.Concat(s.required, others)[:s.nodes], free); parts != nil {
		return parts
	}
	slices.SortStableFunc(others, func(a, b int) int { return cmp.Compare(room(b), room(a)) })
	return s.spread(slices.Concat(s.required, others)[:s.nodes], free)
}

// spread deals the ranks to the nodes in turn, as Slurm does, or returns nil if they do not fit.
func (s shape) spread(nodes []int, free []vacancy) []part {
	slices.Sort(nodes)
	parts, dealt := make([]part, len(nodes)), 0
	for _, isHard := range []bool{false, true} {
		for before := -1; dealt > before; {
			before = dealt
			for i, node := range nodes {
				if p := &parts[i]; dealt < s.tasks && len(p.ranks) < max(s.room(free[node], isHard), 1) {
					p.ranks = append(p.ranks, dealt)
					dealt++
				}
			}
		}
	}
	if dealt < s.tasks {
		return nil
	}
	next := 0
	for i, node := range nodes {
		p, v := &parts[i], free[node]
		p.node, p.cpus = node, v.cpus[:min(len(v.cpus), len(p.ranks)*s.cpusPerTask)]
		p.gpus = v.gpus[:max(s.gpusPerNode, len(p.ranks)*s.gpusPerTask)]
		for k := 0; k < len(p.ranks) && !s.cyclic; k++ {
			p.ranks[k] = next
			next++
		}
	}
	return parts
}

// claimsGPUs reports whether the step has its own share of the job's GPUs.
func (s shape) claimsGPUs() bool { return s.gpusPerTask > 0 || s.gpusPerNode >= 0 }

// partGPUs returns the GPUs that a part's ranks may use.
func (s shape) partGPUs(p part) []int {
	if s.claimsGPUs() {
		return p.gpus
	}
	return upTo(s.jobGPUs)
}

// rankGPUs returns the GPUs of a part's rank with the given local ID, or nil for all GPUs of the job.
func (s shape) rankGPUs(p part, local int) []int {
	switch gpus := s.partGPUs(p); {
	case s.binding.kind != "" && s.tasks > 1 && len(gpus) > 0:
		return s.binding.pick(gpus, local, len(p.ranks))
	case s.gpusPerTask > 0:
		return p.gpus[local*s.gpusPerTask:][:s.gpusPerTask]
	case s.gpusPerNode >= 0:
		return append([]int{}, p.gpus...)
	}
	return nil
}

// parseTimeLimit parses M, M:S, H:M:S, D-H, D-H:M or D-H:M:S. The result 0 means no limit.
func parseTimeLimit(text string) (limit time.Duration, err error) {
	if slices.Contains([]string{"", "-1", "infinite", "unlimited"}, strings.ToLower(text)) {
		return 0, nil
	}
	units := []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second}
	days, clock, hasDays := strings.Cut(text, "-")
	fields := append([]string{days}, strings.Split(clock, ":")...)
	if !hasDays {
		if fields, units = strings.Split(text, ":"), units[1:]; len(fields) < 3 {
			units = units[1:]
		}
	}
	for i, field := range fields {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil || i >= len(units) || n > uint64(10*365*24*time.Hour/units[i]) {
			return 0, fmt.Errorf("--time is %.40q, want minutes or [DAYS-]HH:MM:SS", text)
		}
		limit += time.Duration(n) * units[i]
	}
	return limit, nil
}
