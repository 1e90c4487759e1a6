package zkretry

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestLoopRemembersDoubtAndEnds(t *testing.T) {
	unknown, lost := coordinator.ErrUnknownOutcome, coordinator.ErrSessionLost
	for name, c := range map[string]struct {
		results     []error // of the tries; the last result repeats
		wantUnknown bool
		wantTime    time.Duration
	}{
		"resolved":                     {results: []error{unknown, coordinator.ErrNodeExists, nil}},
		"rejected":                     {results: []error{coordinator.ErrNoAuth}},
		"endless conflict":             {results: []error{coordinator.ErrNodeExists}},
		"endless lost replies":         {results: []error{unknown}, wantUnknown: true},
		"rejected after a lost reply":  {results: []error{unknown, coordinator.ErrNoAuth}, wantUnknown: true},
		"outage":                       {results: []error{lost}, wantTime: reconnectTimeout},
		"outage after a lost reply":    {results: []error{unknown, lost}, wantUnknown: true, wantTime: reconnectTimeout},
		"outage after the first write": {results: []error{Unfinished(lost), lost}, wantUnknown: true, wantTime: reconnectTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			zk := zktest.NewServer(t, zktest.InMemory)
			sessions := coordinator.NewClient(coordinator.Config{Servers: []string{zk.Addr()}, Dial: zk.Dial})
			defer sessions.Close()
			tries, last, start := 0, len(c.results)-1, time.Now()
			connectOnce := func(ctx context.Context) (*coordinator.Session, error) {
				if tries > 0 {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return sessions.Session(ctx)
			}
			err := Reconnecting(connectOnce, WriteConflicts...).Do(t.Context(), func(*coordinator.Session) error {
				tries++
				return c.results[min(tries-1, last)]
			})
			took := time.Since(start).Round(time.Second)
			if !errors.Is(err, c.results[last]) || errors.Is(err, unknown) != c.wantUnknown || took != c.wantTime {
				t.Errorf("%s: got %v after %s", name, err, took)
			}
		})
	}
}
