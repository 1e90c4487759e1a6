package master

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// readSuccessorRecords reads the owners' usage, the failed hooks, the dropped failures and the usage of the key records
// that an earlier term saved. It also reads the servers' memory.
func (l *leader) readSuccessorRecords(ctx context.Context) (update, error) {
	stored := l.s.GetEach(ctx, []string{limits.OwnerUsagePath, records.HookHealthPath, task.HistoryPath, limits.BacklogPath, memoryreport.Path})
	for _, got := range stored {
		if err := got.Err; err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
			return nil, err
		}
	}
	usages, hooks := stored[0], stored[1]
	l.droppedBeforeTerm = records.ParseDroppedFailures(stored[2].Bytes).At
	backlog := limits.ParseBacklog(stored[3].Bytes)
	l.memory.inherited, l.memory.ensembleLimit = publishedMemory(backlog), backlog.ServerMemory
	l.memory.reported(memoryreport.Parse(stored[4].Bytes))
	var failures []records.HookFailure
	_ = json.Unmarshal(hooks.Bytes, &failures) // malformed data has no entries
	return func(b *board.Board) {
		b.UsagesRead(limits.ParseOwnerUsages(usages.Bytes), usages.Stat.Mtime)
		b.HookFailuresRead(failures)
		b.KeyRecordsCounted(backlog.KeyRecordUsage()) // until the history has read the records
	}, nil
}

// offerSuccessorRecords passes the records that are due to saveRecord. It does not block.
func (l *leader) offerSuccessorRecords() {
	if list, ok := l.b.DueUsages(); ok {
		async.Replace(l.usages, limits.EncodeOwnerUsages(list))
	}
	if list, ok := l.b.DueHookFailures(); ok {
		data, _ := json.Marshal(list) // strings and valid times always encode
		async.Replace(l.hooks, data)
	}
}

// recordInterval is the minimum time between two writes of a record.
const recordInterval = time.Second

// saveRecord writes the offered data to a znode until the term ends.
func (l *leader) saveRecord(path string, offered <-chan []byte) {
	ctx := l.term.Context()
	for {
		select {
		case data := <-offered:
			if err := l.writeRecord(ctx, path, data); err != nil && ctx.Err() == nil {
				l.log.Warn().Str("path", path).Err(err).Msg("cannot save a record for the next master")
			}
			_ = async.Sleep(ctx, recordInterval)
		case <-ctx.Done():
			return
		}
	}
}

func (l *leader) writeRecord(ctx context.Context, path string, data []byte) error {
	var pause coordinator.Backoff
	for {
		err := l.term.Write(ctx, coordinator.SetOp(path, data, coordinator.AnyVersion))
		if errors.Is(err, coordinator.ErrNoNode) {
			err = l.term.Write(ctx, createOp(path, data))
		}
		if err == nil || isDefinite(err) || pause.Wait(ctx) != nil {
			return err
		}
	}
}
