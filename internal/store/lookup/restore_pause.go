package lookup

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/restorepause"
)

// RestorePause returns the record with which a restore pauses the cluster, or nil if there is none.
func RestorePause(ctx context.Context, s *coordinator.Session) (*restorepause.Record, error) {
	data, _, err := s.Get(ctx, restorepause.Path)
	if err != nil {
		return nil, UnlessMissing(err)
	}
	return restorepause.Parse(data), nil
}

// FollowRestorePause yields the present record, and then each change. It ends after nil, because the record is created
// only while no server is running. It also ends with ctx or the session.
func FollowRestorePause(ctx context.Context, s *coordinator.Session) iter.Seq[*restorepause.Record] {
	return func(yield func(*restorepause.Record) bool) {
		if pause, err := RestorePause(ctx, s); err == nil && pause == nil { // The usual case needs no watch.
			yield(nil)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for d := range s.FollowData(ctx, restorepause.Path) {
			if !d.Exists {
				yield(nil)
				return
			}
			if !yield(restorepause.Parse(d.Bytes)) {
				return
			}
		}
	}
}
