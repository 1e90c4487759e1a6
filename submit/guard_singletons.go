package submit

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ListedSingletons is how many predecessors a singleton lists if the master orders the others; see
// [task.Spec].BehindOlder. Views display the listed tasks.
const ListedSingletons = 16

// A singletonName identifies the singletons that exclude each other.
type singletonName struct{ owner, name string }

func singletonNameOf(s *task.Spec) singletonName { return singletonName{s.Owner, s.Name} }

// shareOrderKey reports whether an order key keeps two tasks from running concurrently. Neither task may also
// depend on the other, because a retry takes its original's place in the order.
func shareOrderKey(a, b task.Spec) bool {
	return a.OrderKey != "" && a.OrderKey == b.OrderKey && a.Owner == b.Owner
}

// AfterNamesakes returns the dependencies of a new singleton on the given unfinished tasks, which must be sorted
// newest first. If the owner has a long backlog of singletons, it omits the older singletons. The guard of the submit
// covers them.
func AfterNamesakes(owner string, namesakes []Task) (after []task.After) {
	singletons := 0
	for _, t := range namesakes {
		isGuarded := t.Spec.Singleton && t.Spec.Owner == owner
		if isGuarded {
			singletons++
		}
		if !isGuarded || singletons <= ListedSingletons {
			after = append(after, task.After{Task: t.ID, If: task.IfAny})
		}
	}
	return after
}

// A singletonGuard makes the singletons of a batch wait for all earlier singletons with their names. It sets the
// fields Behind and BehindOlder, which change neither a task's seal nor the digest of its idempotency key.
type singletonGuard struct {
	searchVersion
	search *singletonSearch
}

// A batchSingleton is a singleton in a batch. No two have the same name, because neither would know the other's ID.
type batchSingleton struct {
	index  int
	name   singletonName
	behind task.IDList // as submitted
}

func (g *singletonGuard) check(ctx context.Context, s *coordinator.Session, sub *submission) ([]task.ID, error) {
	// The slow search comes first, so that the version rarely changes before the transaction.
	if err := g.search.searchAll(ctx, s); err != nil {
		return nil, err
	}
	if err := g.readVersion(ctx, s); err != nil {
		return nil, err
	}
	if err := g.search.searchNew(ctx, s); err != nil {
		return nil, fmt.Errorf("submit: look for earlier singletons: %w", err)
	}
	for _, one := range sub.b.singletons {
		spec, err := task.ParseSpec(sub.b.specs[one.index]) // The guard of a debounced key has rewritten the spec.
		if err != nil {
			return nil, fmt.Errorf("submit: %w", err)
		}
		all := g.search.earlierThan(spec)
		earlier, err := g.search.withoutDependents(ctx, s, &spec, all)
		if err != nil {
			return nil, err
		}
		// The master orders neither workflows, nor tasks whose order keys or workflows could contradict it.
		mayShorten := len(earlier) > ListedSingletons && len(earlier) == len(all) && spec.Workflow == nil && spec.OrderKey == ""
		spec.Behind, spec.BehindOlder = one.behind, mayShorten
		if spec.BehindOlder {
			earlier = earlier[len(earlier)-ListedSingletons:]
		}
		if spec.Behind, err = behindAlso(spec, earlier); err != nil {
			return nil, err
		}
		sub.b.rewrite(one.index, &spec)
	}
	return nil, nil
}

// behindAlso returns spec.Behind, extended by those of the given tasks that the spec does not wait for.
func behindAlso(spec task.Spec, earlier []task.ID) (task.IDList, error) {
	awaited := make(map[task.ID]bool)
	for _, a := range spec.Before() {
		if a.Each != task.EachElement { // Such a dependency blocks only single elements.
			awaited[a.Task] = true
		}
	}
	ids := spec.Behind.IDs()
	for _, id := range earlier {
		if !awaited[id] {
			ids = append(ids, id)
		}
	}
	if len(ids) > task.MaxAfter {
		return "", fmt.Errorf("submit: %d singletons named %.100q are unfinished, but this task can wait for at most %d", len(ids), spec.Name, task.MaxAfter)
	}
	slices.SortFunc(ids, task.CompareIDs)
	return task.NewIDList(ids...), nil
}

// A singletonSearch finds the unfinished singletons with some names. The batches of one call share it, so that the
// queue is searched only once.
type singletonSearch struct {
	c     *creator
	found map[singletonName][]foundSingleton // has an entry for each wanted name

	session *coordinator.Session // A later session may see a recreated /tasks, so it searches again.
	next    task.Seq             // the first number that has not been searched
	recent  taskRange            // is read only for the steps of workflows
}

type foundSingleton struct {
	id       task.ID
	orderKey string
}

// newSingletonSearch returns a search for the singletons of the batches, or nil if they have none.
func (c *creator) newSingletonSearch(batches ...*batch) (x *singletonSearch) {
	for _, b := range batches {
		for _, one := range b.singletons {
			if x == nil {
				x = &singletonSearch{c: c, found: make(map[singletonName][]foundSingleton)}
			}
			x.found[one.name] = nil
		}
	}
	return x
}

// searchAll reads the unfinished tasks, unless it has done so in this session.
func (x *singletonSearch) searchAll(ctx context.Context, s *coordinator.Session) (err error) {
	if x.session == s {
		return nil
	}
	if x.next, _, err = taskstore.Counter(ctx, s); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	filter := ""
	for wanted := range x.found {
		x.found[wanted] = nil
		if len(x.found) == 1 {
			filter = wanted.name
		}
	}
	for t, err := range x.c.client.unfinishedTasks(ctx, filter) {
		if err != nil {
			return err
		}
		x.consider(t.ID, &t.Spec)
	}
	x.session, x.recent = s, taskRange{}
	return nil
}

// searchNew reads the tasks that were created since the last search. It may add finished tasks, which delay nothing.
func (x *singletonSearch) searchNew(ctx context.Context, s *coordinator.Session) error {
	end, _, err := taskstore.Counter(ctx, s)
	if err != nil {
		return err
	}
	for end = end.Near(x.next); x.next.Compare(end) < 0; {
		ids := idsFrom(x.next, min(int(end-x.next), 4*readsInFlight))
		for i, got := range taskstore.Specs(ctx, s, ids...) {
			if err := ignoreUnreadable(got.Err); err != nil {
				return err
			}
			spec, _ := task.ParseSpec(got.Bytes) // A missing or invalid spec is no singleton.
			x.consider(ids[i], &spec)
		}
		x.next += task.Seq(len(ids))
	}
	return nil
}

func (x *singletonSearch) consider(id task.ID, spec *task.Spec) {
	name := singletonNameOf(spec)
	if found, isWanted := x.found[name]; isWanted && spec.Singleton {
		x.found[name] = append(found, foundSingleton{id, spec.OrderKey})
	}
}

// earlierThan returns the singletons that a new singleton must wait for, oldest first; see [shareOrderKey].
func (x *singletonSearch) earlierThan(spec task.Spec) (ids []task.ID) {
	for _, other := range x.found[singletonNameOf(&spec)] {
		if spec.OrderKey == "" || other.orderKey != spec.OrderKey {
			ids = append(ids, other.id)
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return slices.Compact(ids)
}
