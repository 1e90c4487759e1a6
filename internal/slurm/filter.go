package slurm

import (
	"slices"

	"github.com/mwqueue/mw/internal/syntax/notation"
)

// A Filter selects jobs. An empty list selects everything.
type Filter struct {
	IDs                                       []string // see [ParseJobID]
	Users, Names, Partitions, Accounts, Nodes []string
	States                                    []State
}

// NewFilter reads the options that squeue, sacct and scancel share. The me parameter is the caller's
// login name.
func NewFilter(o Options, me string) (f Filter, err error) {
	f = Filter{IDs: o.List("jobs"), Users: o.List("user"), Names: o.List("name"), Partitions: o.List("partition"), Accounts: o.List("account")}
	if o.Has("me") {
		f.Users = append(f.Users, me)
	}
	if f.Nodes, err = notation.ExpandHosts(o.Value("nodelist")); err == nil {
		f.States, err = parseStates(o.List("states"))
	}
	return f, err
}

// Matches reports whether a job passes all parts of the filter except for the IDs.
func (f Filter) Matches(j Job) bool {
	return allows(f.Users, j.Task.Owner) && allows(f.Names, j.Task.Spec.Name) && allows(f.Partitions, j.Task.Spec.QueueName()) &&
		allows(f.Accounts, j.Account()) && allows(f.States, j.State) &&
		(allows(f.Nodes, j.Node) || slices.ContainsFunc(j.OtherNodes, func(node string) bool { return allows(f.Nodes, node) }))
}

// MatchesEnded reports whether the filter can match a job that has ended.
func (f Filter) MatchesEnded() bool {
	return len(f.States) == 0 || slices.ContainsFunc(f.States, State.Ended)
}

// Unfinished returns the filter with the states of unfinished jobs, unless it names states.
func (f Filter) Unfinished() Filter {
	if len(f.States) == 0 {
		f.States = []State{Pending, Running, Completing}
	}
	return f
}

func allows[T comparable](list []T, value T) bool {
	return len(list) == 0 || slices.Contains(list, value)
}
