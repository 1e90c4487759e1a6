package lookup

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// ledgerField is the field of a schedule's znode that holds its ledger. Every writer of schedules preserves it, as
// an unknown field.
const ledgerField = "succeeded"

// ReadPastRuns returns the ledger of a schedule. It is empty if the schedule does not exist.
func ReadPastRuns(ctx context.Context, s *coordinator.Session, schedule string) (PastRuns, error) {
	data, _, err := s.Get(ctx, task.SchedulePath(schedule))
	_, ledger := parse(data)
	return ledger, UnlessMissing(err)
}

// parse returns the fields of a schedule's znode, and its ledger. A malformed ledger counts as empty.
func parse(data []byte) (fields map[string]json.RawMessage, l PastRuns) {
	if json.Unmarshal(data, &fields) != nil || json.Unmarshal(fields[ledgerField], &l) != nil {
		return fields, nil
	}
	return fields, l
}

// RecordPastRuns adds tasks that are about to be deleted to the ledgers of their schedules. It ignores tasks that are not
// runs, and schedules that are missing, invalid or inaccessible. It is safe to repeat.
func RecordPastRuns(ctx context.Context, s *coordinator.Session, term *coordinator.Term, tasks []task.Finished) error {
	bySchedule := make(map[string][]task.Finished)
	for _, f := range tasks {
		spec, _ := f.Known()
		isRun := !spec.ScheduledAt.IsZero() && spec.StepOf == "" && spec.HookOf == ""
		if isRun && task.CheckSchedule(spec.Schedule) == nil {
			bySchedule[spec.Schedule] = append(bySchedule[spec.Schedule], f)
		}
	}
	for name, runs := range bySchedule {
		slices.SortFunc(runs, func(a, b task.Finished) int { return task.CompareIDs(a.ID, b.ID) })
		err := update(ctx, s, term, name, runs)
		for errors.Is(err, coordinator.ErrBadVersion) {
			err = update(ctx, s, term, name, runs)
		}
		_, isRefused := errors.AsType[*coordinator.MultiError](err)
		if !isRefused && !errors.Is(err, coordinator.ErrNoAuth) && UnlessMissing(err) != nil {
			return err
		}
	}
	return nil
}

// update makes one attempt to add runs to the ledger of a schedule.
func update(ctx context.Context, s *coordinator.Session, term *coordinator.Term, name string, runs []task.Finished) error {
	data, stat, err := s.Get(ctx, task.SchedulePath(name))
	if err != nil {
		return err
	}
	schedule, invalid := task.ParseSchedule(data)
	if invalid != nil {
		return nil
	}
	_, old := parse(data)
	ledger, owner := old, schedule.Owner()
	var removals seal.OwnerHistory
	if task.CheckOwner(owner) == nil {
		if removals, err = seal.ReadOwnerHistory(ctx, s, owner, nil); err != nil {
			return err
		}
	}
	for _, f := range runs {
		spec, _ := f.Known()
		isOwn := spec.Owner == owner && !removals.HasTask(f.Submitted, seal.OriginOf(f.ID, &spec))
		if isOwn || spec.Owner == "" || owner == "" {
			ledger = ledger.With(schedule, NewPastRun(f.ID, &spec).Ended(f.Status, f.Attempts, f.Last))
		}
	}
	if slices.Equal(ledger, old) {
		return nil
	}
	if err := SaveImplied(ctx, s, &schedule, stat); err != nil {
		return err
	}
	fields, _ := parse(schedule.Update(data))
	if fields[ledgerField], err = json.Marshal(ledger); err != nil {
		return err
	}
	if data, err = json.Marshal(fields); err != nil {
		return err
	}
	return term.Write(ctx, coordinator.SetOp(task.SchedulePath(name), schedule.Update(data), stat.Version))
}
