package master

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
)

// A keyJournal reads and compacts the records of starts under rate limits per key, during one term.
// The writer creates the records, together with the assignments.
type keyJournal struct {
	s    *coordinator.Session
	term *coordinator.Term
	log  zerolog.Logger

	began   time.Time     // the start of the term on the local clock
	written chan struct{} // signals that a record was created
	records map[string]limits.StartsRecord
}

// compactionPause is the minimum interval between two compactions of the journal.
const compactionPause = 2 * time.Second

func newKeyJournal(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger) *keyJournal {
	return &keyJournal{s: s, term: term, log: log, began: time.Now(), written: make(chan struct{}, 1)}
}

// read updates j.records, and returns the entries of the records that it had not read before.
func (j *keyJournal) read(ctx context.Context) (starts []limits.Start, err error) {
	names, _, err := j.s.Children(ctx, limits.StartsPath)
	if lookup.UnlessMissing(err) != nil {
		return nil, err
	}
	records := make(map[string]limits.StartsRecord, len(names))
	var unread []string
	for _, name := range names {
		path := limits.StartsPath + "/" + name
		if r, ok := j.records[path]; ok {
			records[path] = r
		} else if strings.HasPrefix(path, limits.StartsPrefix) {
			unread = append(unread, path)
		}
	}
	for paths := range slices.Chunk(unread, readBatch) {
		for i, got := range j.s.GetEach(ctx, paths) {
			if unlessGone(got.Err) != nil {
				return nil, got.Err
			}
			entries := limits.ParseStarts(got.Bytes, got.Stat.Ctime)
			starts, records[paths[i]] = append(starts, entries...), limits.NewStartsRecord(paths[i], entries)
		}
	}
	j.records = records
	return starts, nil
}

// run compacts the journal until the term ends. It is idle while the journal is empty.
func (j *keyJournal) run() {
	ctx := j.term.Context()
	for {
		var expiry <-chan time.Time
		if len(j.records) > 0 {
			first := slices.MinFunc(slices.Collect(maps.Values(j.records)), func(a, b limits.StartsRecord) int { return a.Expires.Compare(b.Expires) })
			expiry = time.After(first.Expires.Sub(j.serviceNow()))
		}
		select {
		case <-j.written:
		case <-expiry:
		case <-ctx.Done():
		}
		if async.Sleep(ctx, compactionPause) != nil {
			return
		}
		if err := j.compact(ctx); err != nil && ctx.Err() == nil {
			j.log.Debug().Str("path", limits.StartsPath).Err(err).Msg("cannot compact the journal of rate limits; retrying")
			j.notify()
		}
	}
}

func (j *keyJournal) serviceNow() time.Time { return j.term.Began().Add(time.Since(j.began)) }

func (j *keyJournal) notify() {
	async.Wake(j.written)
}

func (j *keyJournal) compact(ctx context.Context) error {
	if _, err := j.read(ctx); err != nil {
		return err
	}
	records := slices.SortedFunc(maps.Values(j.records), func(a, b limits.StartsRecord) int { return a.Expires.Compare(b.Expires) })
	for _, c := range limits.Compact(records, j.serviceNow()) {
		var ops []coordinator.Op
		for _, path := range c.Delete {
			ops = append(ops, deleteOp(path))
			delete(j.records, path)
		}
		if len(c.Merged) > 0 {
			ops = append(ops, coordinator.CreateOp(limits.StartsPrefix, limits.EncodeStarts(c.Merged), coordinator.Sequential))
			j.notify()
		}
		if err := j.term.Write(ctx, ops...); err != nil {
			return err
		}
	}
	return nil
}

// noteStarts schedules a compaction if any of the completed moves has created a record.
func (j *keyJournal) noteStarts(outcomes []board.Outcome) {
	for i := range outcomes {
		if outcomes[i].Move.KeyStart != nil {
			j.notify()
			return
		}
	}
}

// addKeyStarts adds the operation that records the moves' starts under rate limits per key.
func (b *batch) addKeyStarts(moves []board.Move) {
	var starts []limits.Start
	last := 0
	for i := range moves {
		if s := moves[i].KeyStart; s != nil {
			starts, last = append(starts, *s), i
		}
	}
	if len(starts) > 0 {
		b.add(last, recordKeyStarts, coordinator.CreateOp(limits.StartsPrefix, limits.EncodeStarts(starts), coordinator.Sequential))
	}
}
