package board

// state is a unit's scheduling state.
type state uint8

const (
	waiting      state = iota // in its class's ready queue
	moving                    // a move for the unit is in flight
	assigned                  // assigned to a worker
	unresolved                // the assignment is gone; a read will show whether the unit finished
	directive                 // a control request that the master has yet to execute
	delayed                   // waiting for its start time or retry backoff
	held                      // waiting to be released
	awaitingDeps              // waiting for its dependencies to finish, or for its order key
	dispatched                // an array whose runnable elements are all assigned
	parked                    // a read or move failed; the unit is retried later
	ended                     // has a final status, and has not moved to the history yet
	deleted                   // the znode is gone; the record stays until a listing of /tasks omits it
	stateCount
)

var stateNames = [stateCount]string{
	"waiting", "moving", "assigned", "unresolved", "directive", "delayed",
	"held", "awaitingDeps", "dispatched", "parked", "ended", "deleted",
}

func (s state) String() string { return stateNames[s] }

// transitions lists the states that may follow each state. Setting the current state again is always allowed.
// A test compares the table in the package documentation with this table.
var transitions = [stateCount]stateSet{
	waiting:      anyOf(moving, assigned, unresolved, directive, delayed, held, awaitingDeps, dispatched) | afterRead,
	moving:       anyOf(waiting, assigned, unresolved, directive, held, awaitingDeps) | afterRead,
	assigned:     anyOf(moving, unresolved) | afterRead,
	unresolved:   anyOf(waiting, assigned, directive, delayed, held, awaitingDeps) | afterRead,
	directive:    anyOf(moving, assigned, awaitingDeps) | afterRead,
	delayed:      anyOf(waiting, moving, assigned, unresolved, held, awaitingDeps) | afterRead,
	held:         anyOf(waiting, moving, assigned, directive, delayed, awaitingDeps) | afterRead,
	awaitingDeps: anyOf(waiting, moving, assigned, unresolved, held) | afterRead,
	dispatched:   anyOf(waiting, moving) | afterRead,
	parked:       anyOf(assigned, unresolved) | afterRead,
	ended:        anyOf(moving, deleted),
	deleted:      anyOf(ended), // the results of two reads arrived out of order
}

// afterRead holds the states to which a read can take any unfinished unit.
var afterRead = anyOf(parked, ended, deleted)

// A stateSet has one bit per state.
type stateSet uint16

func anyOf(states ...state) (set stateSet) {
	for _, s := range states {
		set |= 1 << s
	}
	return set
}

func (set stateSet) has(s state) bool { return set&(1<<s) != 0 }

// setState changes a unit's state and invalidates any read of the unit that is in flight. A change that
// is not in [transitions] is reported, but still takes effect.
func (t *unitTable) setState(r *record, s state) {
	if s != r.state && !transitions[r.state].has(s) {
		reportUnlisted(t.events, r.state, s)
	}
	t.addToCounts(r, -1)
	r.state, r.question = s, 0
	t.addToCounts(r, 1)
}

// reportUnlisted is a variable so that this package's tests can panic instead.
var reportUnlisted = (*eventLog).addUnlisted

// addUnlisted reports each unlisted transition once per term.
func (l *eventLog) addUnlisted(from, to state) {
	if !l.unlisted[from].has(to) {
		l.unlisted[from] |= anyOf(to)
		l.add(News{Kind: UnlistedTransition, Why: from.String() + " to " + to.String()})
	}
}
