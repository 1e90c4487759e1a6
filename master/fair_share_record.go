package master

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/owners"
	"github.com/mwqueue/mw/master/board"
)

// readUsages reads the owners' usage that an earlier term saved, so that fair share continues after a failover.
func (l *leader) readUsages(ctx context.Context) (update, error) {
	data, stat, err := l.s.Get(ctx, owners.UsagePath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) {
		return nil, err
	}
	return func(b *board.Board) { b.UsagesRead(owners.ParseUsages(data), stat.Mtime) }, nil
}

// offerUsages passes the owners' usage to saveUsages if it is due. It does not block.
func (l *leader) offerUsages() {
	if list, ok := l.b.DueUsages(); ok {
		select {
		case <-l.usages:
		default:
		}
		l.usages <- list
	}
}

// saveUsages writes the offered usage until the term ends.
func (l *leader) saveUsages() {
	ctx := l.term.Context()
	for {
		select {
		case list := <-l.usages:
			if err := l.writeUsages(ctx, owners.EncodeUsages(list)); err != nil && ctx.Err() == nil {
				l.log.Warn().Str("path", owners.UsagePath).Err(err).Msg("cannot save the owners' usage")
			}
		case <-ctx.Done():
			return
		}
	}
}

func (l *leader) writeUsages(ctx context.Context, data []byte) error {
	var pause coordinator.Backoff
	for {
		err := l.term.Write(ctx, coordinator.SetOp(owners.UsagePath, data, coordinator.AnyVersion))
		if errors.Is(err, coordinator.ErrNoNode) {
			err = l.term.Write(ctx, createOp(owners.UsagePath, data))
		}
		if err == nil || isDefinite(err) || pause.Wait(ctx) != nil {
			return err
		}
	}
}
