package slurm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// SinfoOptions lists the options of sinfo for [ParseOptions].
const SinfoOptions = `all|a clusters|cluster|M= exact|e format|o= Format|O= local long|l noconvert Node|N nodes|n= noheader|h partition|p=
	dead|d list-reasons|R responding|r states|t= summarize|s verbose|v`

// A Cluster holds what sinfo and scontrol print about nodes and partitions.
type Cluster struct {
	Nodes  []Node
	Queues []ops.QueueInfo
}

// A Node is a worker with the number of its occupied slots.
type Node struct {
	ops.Worker
	Busy int
}

// partitions returns the names of the queues that have settings or tasks, or that a worker names.
func (c Cluster) partitions() []string {
	names := []string{task.DefaultQueue}
	for _, q := range c.Queues {
		names = append(names, q.Name)
	}
	for _, n := range c.Nodes {
		names = append(names, n.Queues...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c Cluster) group(partition string) nodeGroup {
	g := nodeGroup{partition: partition}
	if i := slices.IndexFunc(c.Queues, func(q ops.QueueInfo) bool { return q.Name == partition }); i >= 0 {
		g.settings = c.Queues[i].Queue
	}
	for _, n := range c.Nodes {
		if allows(n.Queues, partition) {
			g.nodes = append(g.nodes, n)
		}
	}
	return g
}

// state returns the long and short names of the node's state. As in Slurm, * marks a node that does not respond but
// still has its jobs.
func (n Node) state() (long, short string) {
	switch {
	case n.Disconnected && n.Busy >= n.Slots:
		return "allocated*", "alloc*"
	case n.Disconnected:
		return "mixed*", "mix*"
	case n.isDown():
		return "down", "down"
	case n.State != ops.WorkerAlive && n.Busy > 0:
		return "draining", "drng"
	case n.State != ops.WorkerAlive:
		return "drained", "drain"
	case n.Busy >= n.Slots:
		return "allocated", "alloc"
	case n.Busy > 0:
		return "mixed", "mix"
	}
	return "idle", "idle"
}

// features returns the node's labels in the form that --constraint accepts.
func (n Node) features() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(n.Labels)) {
		pairs = append(pairs, name+"="+n.Labels[name])
	}
	return orNull(strings.Join(pairs, ","))
}

func (n Node) gres() string {
	if gpus := n.Offers[task.GPUs]; gpus > 0 {
		return fmt.Sprint("gpu:", gpus)
	}
	return "(null)"
}

func (n Node) usedGres() string {
	if n.GPUs == nil {
		return "(null)"
	}
	return fmt.Sprint("gpu:", n.GPUs.Used)
}

func (n Node) freeGres() string {
	if n.GPUs == nil {
		return "(null)"
	}
	return fmt.Sprint("gpu:", n.GPUs.Free)
}

func (n Node) isDown() bool { return n.State == ops.WorkerGone || n.State == ops.WorkerDown }

func (n Node) reason() string {
	if n.isDown() {
		return cmp.Or(n.Reason, "Not responding")
	}
	return cmp.Or(n.Reason, "none")
}

func (n Node) megabytes() string { return strconv.FormatInt(n.Offers[task.Memory]>>20, 10) }

// A nodeGroup is one row of sinfo: nodes of one partition that have the same values.
type nodeGroup struct {
	partition string
	settings  task.Queue
	nodes     []Node
}

func (g nodeGroup) names() string {
	var names []string
	for _, n := range g.nodes {
		names = append(names, n.Name)
	}
	return notation.CompressHosts(names)
}

// usage counts the allocated, idle and unavailable nodes or CPUs of the group.
func (g nodeGroup) usage(countCPUs bool) (allocated, idle, other int) {
	for _, n := range g.nodes {
		size := 1
		if countCPUs {
			size = n.Slots
		}
		busy := min(n.Busy, size)
		if allocated += busy; n.State == ops.WorkerAlive {
			idle += size - busy
		} else {
			other += size - busy
		}
	}
	return allocated, idle, other
}

// An Sinfo is a parsed sinfo command.
type Sinfo struct {
	options Options
	nodes   []string
	columns []column[nodeGroup]
}

// NewSinfo interprets the options of sinfo. The defaultFormat parameter is the value of SINFO_FORMAT.
func NewSinfo(o Options, defaultFormat string) (s Sinfo, err error) {
	format := cmp.Or(defaultFormat, "%9P %.5a %.10l %.6D %.6t %N")
	switch {
	case len(o.Args) > 0:
		return s, fmt.Errorf("Unknown arguments: %.60s", strings.Join(o.Args, " "))
	case o.Has("list-reasons") && o.Has("long"):
		format = "%20E %12U %19H %6t %N"
	case o.Has("list-reasons"):
		format = "%20E %9u %19H %N"
	case o.Has("Node") && o.Has("long"):
		format = "%9N %.6D %.9P %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E"
	case o.Has("Node"):
		format = "%9N %.6D %.9P %6t"
	case o.Has("long"):
		format = "%9P %.5a %.10l %.10s %.4r %.8h %.10g %.6D %.11T %N"
	case o.Has("summarize"):
		format = "%9P %.5a %.10l %.16F %N"
	}
	s.options = o
	if s.nodes, err = notation.ExpandHosts(o.Value("nodes")); err != nil {
		return s, err
	}
	if o.Has("Format") {
		s.columns, err = parseLongFormat(o.List("Format"), sinfoFields())
	} else {
		s.columns, err = parseFormat(cmp.Or(o.Value("format"), format), sinfoFields())
	}
	return s, err
}

// Format returns the output for a cluster.
func (s Sinfo) Format(c Cluster, now time.Time) string {
	var rows []nodeGroup
	index := make(map[string]int) // into rows, by groupKey
	for _, partition := range c.partitions() {
		if !allows(s.options.List("partition"), partition) {
			continue
		}
		all := c.group(partition)
		if len(all.nodes) == 0 && !slices.ContainsFunc([]string{"Node", "nodes", "states", "list-reasons", "dead"}, s.options.Has) {
			rows = append(rows, all)
		}
		for _, n := range slices.DeleteFunc(all.nodes, s.omits) {
			one := nodeGroup{partition, all.settings, []Node{n}}
			key := s.groupKey(one)
			if i, ok := index[key]; !ok {
				index[key], rows = len(rows), append(rows, one)
			} else if !slices.ContainsFunc(rows[i].nodes, func(other Node) bool { return other.Instance == n.Instance }) {
				rows[i].nodes = append(rows[i].nodes, n)
			}
		}
	}
	return formatTable(s.options, s.widened(rows), rows, now)
}

func (s Sinfo) omits(n Node) bool {
	if o := s.options; o.Has("list-reasons") && n.State == ops.WorkerAlive || o.Has("dead") && !n.isDown() || o.Has("responding") && n.isDown() {
		return true
	}
	long, short := n.state()
	long, short = strings.TrimSuffix(long, "*"), strings.TrimSuffix(short, "*")
	states := splitList(strings.ToLower(strings.Join(s.options.List("states"), ",")))
	return !allows(s.nodes, n.Name) || !allows(states, long) && !allows(states, short) && !allows(states, "all")
}

// groupKey returns the printed values that the nodes of a row have in common.
func (s Sinfo) groupKey(one nodeGroup) string {
	var values []string
	if s.options.Has("Node") {
		values = []string{one.partition, one.nodes[0].Instance}
	}
	for _, c := range s.columns {
		if c.value != nil && strings.IndexByte("DNCFA", c.letter) < 0 {
			values = append(values, c.value(one))
		}
	}
	return strings.Join(values, "\x00")
}

// widened returns the columns. In the default formats, the names of partitions and nodes are not truncated.
func (s Sinfo) widened(rows []nodeGroup) []column[nodeGroup] {
	columns := slices.Clone(s.columns)
	for i, c := range columns {
		if c.width > 0 && (c.letter == 'P' || c.letter == 'N') && !s.options.Has("format") && !s.options.Has("Format") {
			for _, row := range rows {
				columns[i].width = max(columns[i].width, len(c.value(row)))
			}
		}
	}
	return columns
}

func sinfoFields() []field[nodeGroup] {
	ofNode := func(none string, value func(Node) string) func(nodeGroup) string {
		return func(g nodeGroup) string {
			if len(g.nodes) == 0 {
				return none
			}
			return value(g.nodes[0])
		}
	}
	usage := func(countCPUs bool) func(nodeGroup) string {
		return func(g nodeGroup) string {
			a, i, o := g.usage(countCPUs)
			return fmt.Sprintf("%d/%d/%d/%d", a, i, o, a+i+o)
		}
	}
	drainedBy := ofNode("Unknown", func(n Node) string { return cmp.Or(n.DrainedBy, "Unknown") })
	fixed := constant[nodeGroup]
	return []field[nodeGroup]{
		{'P', "Partition", "PARTITION", func(g nodeGroup) string {
			if g.partition == task.DefaultQueue {
				return g.partition + "*"
			}
			return g.partition
		}},
		{'R', "PartitionName", "PARTITION", func(g nodeGroup) string { return g.partition }},
		{'a', "Available", "AVAIL", func(g nodeGroup) string { return map[bool]string{false: "up", true: "down"}[g.settings.Paused] }},
		{'D', "Nodes", "NODES", func(g nodeGroup) string { return strconv.Itoa(len(g.nodes)) }},
		{'N', "NodeList", "NODELIST", nodeGroup.names},
		{'n', "NodeHost", "HOSTNAMES", ofNode("", func(n Node) string { return cmp.Or(n.Host, n.Name) })},
		{'t', "StateCompact", "STATE", ofNode("n/a", func(n Node) string { _, short := n.state(); return short })},
		{'T', "StateLong", "STATE", ofNode("n/a", func(n Node) string { long, _ := n.state(); return long })},
		{'E', "Reason", "REASON", ofNode("none", Node.reason)},
		{'u', "User", "USER", drainedBy},
		{'U', "UserLong", "USER", drainedBy},
		{'H', "TimeStamp", "TIMESTAMP", ofNode("Unknown", func(n Node) string { return timeText(n.DrainedAt, "Unknown") })},
		{'c', "CPUs", "CPUS", ofNode("0", func(n Node) string { return strconv.Itoa(n.Slots) })},
		{'z', "SocketCoreThread", "S:C:T", ofNode("0:0:0", func(n Node) string { return fmt.Sprint(n.Slots, ":1:1") })},
		{'m', "Memory", "MEMORY", ofNode("0", Node.megabytes)},
		{'G', "Gres", "GRES", ofNode("(null)", Node.gres)},
		{0, "GresUsed", "GRES_USED", ofNode("(null)", Node.usedGres)},
		{0, "GresFree", "GRES_FREE", ofNode("(null)", Node.freeGres)},
		{'f', "Features", "AVAIL_FEATURES", ofNode("(null)", Node.features)},
		{'b', "features_act", "ACTIVE_FEATURES", ofNode("(null)", Node.features)},
		{'C', "CPUsState", "CPUS(A/I/O/T)", usage(true)},
		{'F', "NodeAIOT", "NODES(A/I/O/T)", usage(false)},
		{'A', "NodeAI", "NODES(A/I)", func(g nodeGroup) string { a, i, _ := g.usage(false); return fmt.Sprintf("%d/%d", a, i) }},
		{'l', "Time", "TIMELIMIT", func(g nodeGroup) string { return settingText(g.settings.MaxTimeout, shortDuration, "infinite") }},
		{'L', "DefaultTime", "DEFAULTTIME", func(g nodeGroup) string { return settingText(g.settings.DefaultTimeout, shortDuration, "n/a") }},
		{'s', "Size", "JOB_SIZE", fixed("1-infinite")},
		{'p', "PriorityTier", "PRIO_TIER", fixed("1")},
		{'r', "Root", "ROOT", fixed("no")},
		{'h', "OverSubscribe", "OVERSUBSCRIBE", fixed("NO")},
		{'g', "Groups", "GROUPS", fixed("all")},
		{'d', "Disk", "TMP_DISK", fixed("0")},
		{'w', "Weight", "WEIGHT", fixed("1")},
		{'e', "FreeMem", "FREE_MEM", fixed("N/A")},
		{'O', "CPUsLoad", "CPU_LOAD", fixed("N/A")},
	}
}

// settingText formats a time limit of a partition or job.
func settingText[D ~int64](d D, format func(time.Duration) string, unset string) string {
	if d == 0 {
		return unset
	}
	return format(time.Duration(d))
}
