package taskstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
)

// maxRecentRows is the number of rows in /usage beyond which the oldest days move to their own znodes.
const maxRecentRows = 200

// A UsageWriter adds to the totals during one master's term. It is not safe for concurrent use.
type UsageWriter struct {
	Session *coordinator.Session
	Term    *coordinator.Term

	isLoaded, exists bool
	recent           []records.UsageRow // the data of /usage, sorted by day
	version          int32
}

// Write commits ops, and adds the rows to the totals in the same transaction. The operation on the totals is the last.
func (w *UsageWriter) Write(ctx context.Context, now time.Time, rows []records.UsageRow, ops ...coordinator.Op) error {
	if len(rows) == 0 {
		return w.Term.Write(ctx, ops...)
	}
	if !w.isLoaded {
		data, stat, err := w.Session.Get(ctx, records.UsagePath)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		w.isLoaded, w.exists, w.recent, w.version = true, err == nil, records.SumUsage(records.ParseUsage(data)), stat.Version
	}
	for len(w.recent) > maxRecentRows {
		if err := w.moveOldestDay(ctx, now); err != nil {
			if refusal, ok := errors.AsType[*coordinator.MultiError](err); ok {
				refusal.Index = len(ops) // none of the caller's operations is at fault
			}
			return err
		}
	}
	return w.commit(ctx, records.SumUsage(w.recent, rows), ops)
}

// commit commits ops, and replaces the data of /usage.
func (w *UsageWriter) commit(ctx context.Context, recent []records.UsageRow, ops []coordinator.Op) error {
	err := w.Term.Write(ctx, append(slices.Clip(ops), putOp(records.UsagePath, recent, w.exists, w.version))...)
	if w.exists {
		w.version++
	}
	w.isLoaded, w.exists, w.recent = err == nil, true, recent
	return err
}

// moveOldestDay moves the rows of one day from /usage to that day's znode, and deletes expired days.
func (w *UsageWriter) moveOldestDay(ctx context.Context, now time.Time) error {
	day, n := w.recent[0].Day, 1
	for n < len(w.recent) && w.recent[n].Day == day {
		n++
	}
	days, _, err := w.Session.Children(ctx, records.UsagePath)
	if err != nil {
		w.isLoaded = false
		return err
	}
	var ops []coordinator.Op
	oldest := records.UsageDay(now.AddDate(0, 0, -records.KeepUsageDays))
	for _, name := range days {
		if name < oldest && len(ops) < records.KeepUsageDays {
			ops = append(ops, coordinator.DeleteOp(dayPath(name), coordinator.AnyVersion))
		}
	}
	if day >= oldest {
		data, stat, err := w.Session.Get(ctx, dayPath(day))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		ops = append(ops, putOp(dayPath(day), records.BoundUsage(append(records.ParseUsage(data), w.recent[:n]...)), err == nil, stat.Version))
	}
	return w.commit(ctx, w.recent[n:], ops)
}

func dayPath(day string) string { return records.UsagePath + "/" + day }

func putOp(path string, rows []records.UsageRow, exists bool, version int32) coordinator.Op {
	if exists {
		return coordinator.SetOp(path, records.EncodeUsage(rows), version)
	}
	return coordinator.CreateOp(path, records.EncodeUsage(rows), coordinator.Persistent)
}
