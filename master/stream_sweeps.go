package master

import (
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/store/streams"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

const (
	streamSweepInterval = 5 * time.Second
	streamSweepHaste    = 250 * time.Millisecond // the interval while memory is scarce

	// A sweep makes three reads per unfinished task with a stream. With very many such tasks, the pause grows to this
	// multiple of the sweep's duration.
	streamSweepPause = 10
)

// sweepStreams keeps the tasks' streams within their limits until the term ends. It is idle while no task has a stream.
func (l *leader) sweepStreams() {
	ctx, counters := l.term.Context(), &l.m.counters.streams
	defer counters.record(streams.Usage{}) // A later term must not report this term's streams.
	sweeper := streams.Sweeper{Session: l.s, Term: l.term}
	for l.s.AwaitExists(ctx, streams.Root) == nil {
		began := time.Now()
		sweeper.MaxBytes = l.memory.usage().Share(stream.MaxCluster)
		usage, err := sweeper.Sweep(ctx, began)
		if err == nil {
			counters.record(usage)
		} else if ctx.Err() == nil {
			l.log.Warn().Err(err).Msg("cannot delete old stream items; retrying")
		}
		took := time.Since(began)
		usual, short := min(max(streamSweepInterval, streamSweepPause*took), time.Minute), max(streamSweepHaste, took)
		if l.memory.pauseSweeps(ctx, l.memory.streams, usual, short) != nil {
			return
		}
		if usage.Streams == 0 {
			_ = l.s.AwaitAnyChild(ctx, streams.Root) // The next sweep reports any error.
		}
	}
}

type streamCounters struct {
	streams, bytes, evicted atomic.Int64
}

func (c *streamCounters) record(u streams.Usage) {
	c.streams.Store(int64(u.Streams))
	c.bytes.Store(int64(u.Bytes))
	c.evicted.Add(int64(u.Evicted))
}

func (c *streamCounters) write(p *metrics.Page) {
	p.Metric("mw_streams", metrics.Gauge, "Tasks that have a stream.")
	p.Value(float64(c.streams.Load()))
	p.Metric("mw_stream_bytes", metrics.Gauge, "The size of all streams. The limit is 64 MiB, or less while memory is scarce.")
	p.Value(float64(c.bytes.Load()))
	p.Metric("mw_stream_evicted_bytes_total", metrics.Counter, "The size of the stream items that were deleted to stay within the cluster's limit.")
	p.Value(float64(c.evicted.Load()))
}
