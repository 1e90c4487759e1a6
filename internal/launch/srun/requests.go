package srun

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/proc"
)

// targets builds each node's request. The stdin parameter reports whether a rank receives input.
func (s *session) targets(stdin func(rank int) bool) (targets []step.Target, err error) {
	var programs [][]string
	if s.line.Has("multi-prog") {
		text, err := os.ReadFile(s.line.Command[0])
		if err == nil {
			programs, err = parseMultiProg(string(text), s.shape.tasks, s.line.Command[1:])
		}
		if err != nil {
			return nil, fmt.Errorf("--multi-prog: %w", err)
		}
	}
	var limits proc.Ulimits
	if len(s.job.Nodes) > 1 {
		limits = proc.CurrentUlimits()
	}
	if limits, err = limits.Select(s.line.Options["propagate"]); err != nil {
		return nil, err
	}
	env := slices.Concat(withoutPMI(exported(s.Env, s.line.Options["export"])), s.stepVariables())
	for i, p := range s.parts {
		node := s.job.Nodes[p.node]
		t := step.Target{Name: node.Name, Endpoint: node.Endpoint, Request: step.Request{Argv: s.line.Command, Dir: s.dir}}
		t.Env = slices.Concat(env, []string{
			"SLURMD_NODENAME=" + node.Name, "SLURM_NODEID=" + strconv.Itoa(i), "SLURM_GTIDS=" + joinNumbers(p.ranks), "SLURM_CPUS_ON_NODE=" + strconv.Itoa(s.visibleCPUs(p)),
		})
		if s.shape.claimsGPUs() {
			t.Env = append(t.Env, "SLURM_STEP_GPUS="+joinNumbers(p.gpus), "SLURM_GPUS_ON_NODE="+strconv.Itoa(len(p.gpus)))
		}
		if p.node > 0 { // Ranks on this node inherit the limits.
			t.Limits = limits
		}
		// Each node has its own scratch directory.
		if below, ok := relativeTo(s.job.Dir, s.dir); ok && p.node > 0 {
			t.Dir = below
		}
		for local, id := range p.ranks {
			rank := step.Rank{ID: id, GPUs: s.shape.rankGPUs(p, local), Stdin: stdin(id), Env: []string{"SLURM_PROCID=" + strconv.Itoa(id), "SLURM_LOCALID=" + strconv.Itoa(local)}}
			if programs != nil {
				rank.Argv = programs[id]
			}
			t.Ranks = append(t.Ranks, rank)
		}
		targets = append(targets, t)
	}
	return targets, nil
}

func relativeTo(base, path string) (string, bool) {
	below, err := filepath.Rel(base, path)
	return below, err == nil && filepath.IsLocal(below)
}

// visibleCPUs returns the CPUs that a part may use. As in Slurm, a step has all CPUs of its nodes unless
// it asks for an exact number.
func (s *session) visibleCPUs(p part) int {
	if s.line.Has("cpus-per-task") || s.line.Has("exact") || s.line.Has("exclusive") {
		return len(p.cpus)
	}
	return s.job.Nodes[p.node].CPUs
}

// stepVariables returns the variables that are the same for all ranks.
func (s *session) stepVariables() (env []string) {
	var names []string
	var counts []int
	for _, p := range s.parts {
		names, counts = append(names, s.job.Nodes[p.node].Name), append(counts, len(p.ranks))
	}
	set := func(value string, names ...string) {
		for _, name := range names {
			env = append(env, "SLURM_"+name+"="+value)
		}
	}
	set(strconv.Itoa(s.id), "STEP_ID", "STEPID")
	set(notation.CompressHosts(names), "STEP_NODELIST")
	set(strconv.Itoa(len(names)), "STEP_NUM_NODES")
	set(strconv.Itoa(s.shape.tasks), "STEP_NUM_TASKS")
	set(notation.CompressCounts(counts), "STEP_TASKS_PER_NODE")
	if !s.line.Has("preserve-env") {
		set(strconv.Itoa(len(names)), "NNODES")
		set(strconv.Itoa(s.shape.tasks), "NTASKS", "NPROCS")
		set(notation.CompressCounts(counts), "TASKS_PER_NODE")
	}
	for option, name := range map[string]string{"cpus-per-task": "CPUS_PER_TASK", "job-name": "JOB_NAME"} {
		if value, ok := s.line.Options[option]; ok {
			set(value, name)
		}
	}
	return env
}

// symbols returns the values for the file name patterns of a rank.
func (s *session) symbols(rank int) map[byte]string {
	i := slices.IndexFunc(s.parts, func(p part) bool { return slices.Contains(p.ranks, rank) })
	job := s.getenv("SLURM_JOB_ID")
	return map[byte]string{
		'%': "%", 'A': cmp.Or(s.getenv("SLURM_ARRAY_JOB_ID"), job), 'a': cmp.Or(s.getenv("SLURM_ARRAY_TASK_ID"), "4294967294"),
		'J': job + "." + strconv.Itoa(s.id), 'j': job, 'N': s.job.Nodes[s.parts[i].node].Name, 'n': strconv.Itoa(i), 's': strconv.Itoa(s.id),
		't': strconv.Itoa(rank), 'u': cmp.Or(s.getenv("SLURM_JOB_USER"), s.getenv("USER")), 'x': cmp.Or(s.line.Options["job-name"], s.getenv("SLURM_JOB_NAME")),
	}
}

func joinNumbers(numbers []int) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(n)
	}
	return strings.Join(texts, ",")
}

// exported applies --export. The variables that describe the job are always kept.
func exported(env []string, option string) []string {
	var names, assignments []string
	all := option == ""
	for entry := range strings.SplitSeq(option, ",") {
		if all = all || strings.EqualFold(entry, "ALL"); strings.Contains(entry, "=") {
			assignments = append(assignments, entry)
		}
		names = append(names, entry)
	}
	kept := slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return !all && !slices.Contains(names, name) && !strings.HasPrefix(name, "SLURM") && !strings.HasPrefix(name, "MW_") && !strings.HasSuffix(name, "_VISIBLE_DEVICES")
	})
	return append(kept, assignments...)
}

// parseMultiProg returns each rank's command. A line of the file holds ranks such as "0,2-3" or "*", and
// then a command in which %t is the rank and %o is its position among the line's ranks.
func parseMultiProg(text string, tasks int, extra []string) ([][]string, error) {
	programs := make([][]string, tasks)
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		which := strings.Fields(line)[0]
		words := quotedFields(line[len(which):])
		if len(words) == 0 {
			return nil, fmt.Errorf("%.60q has no valid command", line)
		}
		if which == "*" {
			which = "0-" + strconv.Itoa(tasks-1)
		}
		ranks, err := notation.ExpandHosts("[" + which + "]")
		if err != nil {
			return nil, fmt.Errorf("%.60q does not start with ranks such as 0,2-3", line)
		}
		for offset, name := range ranks {
			if rank, err := strconv.Atoi(name); err != nil || rank < 0 || rank >= tasks {
				return nil, fmt.Errorf("the step has no rank %.40s", name)
			} else if programs[rank] == nil {
				for _, word := range words {
					programs[rank] = append(programs[rank], strings.NewReplacer("%t", strconv.Itoa(rank), "%o", strconv.Itoa(offset)).Replace(word))
				}
				programs[rank] = append(programs[rank], extra...)
			}
		}
	}
	if rank := slices.IndexFunc(programs, func(argv []string) bool { return argv == nil }); rank >= 0 {
		return nil, fmt.Errorf("no line has the rank %d", rank)
	}
	return programs, nil
}

// quotedFields splits text at white space outside of single quotes. It returns nil if a quote is not closed.
func quotedFields(text string) []string {
	quoted := false
	words := strings.FieldsFunc(text, func(r rune) bool {
		quoted = quoted != (r == '\'')
		return !quoted && (r == ' ' || r == '\t')
	})
	if quoted {
		return nil
	}
	for i := range words {
		words[i] = strings.ReplaceAll(words[i], "'", "")
	}
	return words
}
