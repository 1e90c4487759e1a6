package snapshot

import (
	"context"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/sys/ctxtime"
)

const (
	burstBytes = 256 << 10             // bytes written between pauses
	maxRest    = 20 * time.Millisecond // limits each pause, so that pauses do not further delay a snapshot on a slow disk
)

// A throttledWriter pauses after each burst for as long as the burst took. Otherwise encoding and
// syncing a large state would use a whole core and most of the disk bandwidth, which would delay
// clients' writes.
type throttledWriter struct {
	ctx         context.Context // writes fail once ctx is done
	w           io.Writer
	unthrottled bool // disables pauses, because a caller is waiting for the snapshot or for disk space
	bytes       int  // bytes written since the last pause
	rested      time.Time
}

func (p *throttledWriter) Write(b []byte) (int, error) {
	if p.ctx.Err() != nil {
		return 0, context.Cause(p.ctx)
	}
	n, err := p.w.Write(b)
	if p.bytes += n; p.bytes >= burstBytes && !p.unthrottled {
		p.bytes = 0
		_ = ctxtime.Sleep(p.ctx, min(time.Since(p.rested), maxRest))
		p.rested = time.Now()
	}
	return n, err
}
