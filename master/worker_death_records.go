package master

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
)

// maxListedTasks is the number of a dead worker's tasks that the log and the death record name.
const maxListedTasks = 5

// departures tracks the workers that are gone, by instance name, until it is certain whether they
// died or stopped cleanly. A worker died if the master had to delete its assignment list; see
// [records.Death].
type departures map[string]*departure

type departure struct {
	left     bool // the board has reported WorkerLeft in this term
	removing int  // RemoveList moves in flight; a new listing can cause a second move

	// awaitsCount is true if the departure looks like a death, and the metrics have not counted it yet. The board's
	// view of the assignments can be outdated, so a busy worker's clean stop looks the same at first. The next
	// master does not count a death that is still unconfirmed at a failover.
	awaitsCount bool

	// units maps the names of the units that the master takes from the worker to their names for people.
	units map[string]string
}

func (ds departures) get(worker string) *departure {
	if ds[worker] == nil {
		ds[worker] = &departure{units: make(map[string]string)}
	}
	return ds[worker]
}

// sending tracks moves that are about to be sent, and returns the death records to write with them,
// by worker. Units are tracked here because the result of their move may arrive after the
// RemoveList move was planned.
func (ds departures) sending(moves []board.Move) (stored map[string]records.Death) {
	for i := range moves {
		switch m := &moves[i]; {
		case m.Kind.FollowsDeath() && m.Kind.HasUnit():
			ds.get(m.From).units[m.Unit.Name()] = cmp.Or(m.Elements, m.Unit.Name())
		case m.Kind == board.RemoveList:
			ds.get(m.From).removing++
			if m.Why == "" {
				continue
			}
			if stored == nil {
				stored = make(map[string]records.Death)
			}
			stored[m.From] = ds.record(*m)
		}
	}
	return stored
}

// record returns the death record for a RemoveList move.
func (ds departures) record(m board.Move) records.Death {
	units := ds.get(m.From).units
	first := slices.Sorted(maps.Keys(units))[:min(len(units), maxListedTasks)]
	r := records.Death{Worker: truncate(m.From), Cause: m.Why, Tasks: len(units), FirstTasks: strings.Join(first, ",")}
	for i, unit := range first {
		first[i] = units[unit]
	}
	if names := strings.Join(first, ","); names != r.FirstTasks {
		r.FirstNames = names
	}
	return r
}

// confirm reports that a worker has left znodes behind. It counts the death if the departure awaits its count.
func (ds departures) confirm(worker string, c *counters) {
	if d := ds[worker]; d != nil && d.awaitsCount {
		d.awaitsCount = false
		c.countDeath()
	}
}

// confirmDisconnections confirms the departures of the workers whose tasks wait for their return. No move follows
// such a departure until the tolerance has passed.
func (ds departures) confirmDisconnections(b *board.Board, c *counters) {
	for name := range ds {
		if b.AwaitsReturn(name) {
			ds.confirm(name, c)
		}
	}
}

// removalEnded handles the result of a RemoveList move, and logs the death if the move succeeded.
func (ds departures) removalEnded(o board.Outcome, log zerolog.Logger) {
	d := ds.get(o.Move.From)
	d.removing = max(0, d.removing-1) // the entry is new if an overlapping move has already succeeded
	if o.Result != board.Done || o.Move.Why == "" {
		return
	}
	r := ds.record(o.Move)
	delete(ds, o.Move.From)
	e := log.Warn().Str("worker", r.Worker).Str("cause", r.Cause).Int("tasks", r.Tasks)
	if r.Tasks > 0 {
		e.Str("first_tasks", cmp.Or(r.FirstNames, r.FirstTasks))
	}
	e.Msg("worker died")
}

// logCleanStops logs and forgets the workers that have deleted their own assignment lists.
func (ds departures) logCleanStops(b *board.Board, log zerolog.Logger) {
	for name, d := range ds {
		if d.removing > 0 || b.AwaitsCleanUp(name) {
			continue
		}
		if d.left {
			log.Info().Str("worker", truncate(name)).Int("tasks", len(d.units)).Msg("worker left")
		}
		delete(ds, name)
	}
}

// trimDeaths deletes the oldest death records in excess of records.KeepDeaths. After an error, it leaves
// them for the next call.
func (w writer) trimDeaths(ctx context.Context) {
	for {
		names, _, err := w.s.Children(ctx, records.DeathsPath)
		names = slices.DeleteFunc(names, func(name string) bool { _, ok := records.DeathNumber(name); return !ok })
		if err != nil || len(names) <= records.KeepDeaths {
			return
		}
		slices.Sort(names)
		var ops []coordinator.Op
		for _, name := range names[:min(len(names)-records.KeepDeaths, batchCost)] {
			ops = append(ops, deleteOp(records.DeathsPath+"/"+name))
		}
		// ErrNoNode means that a concurrent call has deleted some of the records.
		if err := w.term.Write(ctx, ops...); err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return
		}
	}
}
