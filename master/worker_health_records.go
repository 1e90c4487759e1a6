package master

import (
	"bytes"
	"context"
	"errors"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
)

// healthRecords lets a new master adopt the quarantines of its predecessor.
var healthRecords = settings{workerhealth.Path, func(*board.Board, []string, int64) {}, func(b *board.Board, name string, data []byte, _ int64) {
	if workerhealth.Parse(data).State == workerhealth.Quarantined {
		b.WorkerQuarantined(name)
	}
}}

// A healthPublisher keeps the znodes under /health equal to the scheduler's records, for one term.
// Scheduling never waits for it.
type healthPublisher struct {
	s      *coordinator.Session
	term   *coordinator.Term
	log    zerolog.Logger
	latest chan map[string][]byte // records that are not written yet; capacity 1
}

// run writes records until the term ends.
func (p healthPublisher) run() {
	ctx := p.term.Context()
	for {
		select {
		case records := <-p.latest:
			var pause coordinator.Backoff
			for err := p.write(ctx, records); err != nil && len(p.latest) == 0; err = p.write(ctx, records) {
				if isDefinite(err) {
					p.log.Warn().Str("path", workerhealth.Path).Err(err).Msg("cannot publish the health of the workers")
					break
				}
				if pause.Wait(ctx) != nil {
					return
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// write makes the znodes equal to the records, and logs each change.
func (p healthPublisher) write(ctx context.Context, records map[string][]byte) error {
	names, _, err := p.s.Children(ctx, workerhealth.Path)
	if errors.Is(err, coordinator.ErrNoNode) {
		if len(records) == 0 {
			return nil
		}
		err = p.term.Write(ctx, createOp(workerhealth.Path, nil))
	}
	if err != nil {
		return err
	}
	path := func(name string) string { return workerhealth.Path + "/" + name }
	stored := make(map[string][]byte)
	for i, got := range lookup.GetEach(ctx, p.s, names, path) {
		if got.Err != nil {
			return got.Err
		}
		if stored[names[i]] = got.Bytes; records[names[i]] == nil {
			if err := p.term.Write(ctx, deleteOp(path(names[i]))); err != nil {
				return err
			}
			p.log.Info().Str("worker", truncate(names[i])).Msg("worker has recovered or left")
		}
	}
	for name, data := range records {
		old, exists := stored[name]
		op := createOp(path(name), data)
		if bytes.Equal(old, data) {
			continue
		} else if exists {
			op = coordinator.SetOp(op.Path(), data, coordinator.AnyVersion)
		}
		if err := p.term.Write(ctx, op); err != nil {
			return err
		}
		r := workerhealth.Parse(data)
		p.log.Warn().Str("worker", truncate(name)).Str("state", string(r.State)).Str("reason", r.Reason).Msg("worker is not healthy")
	}
	return nil
}
