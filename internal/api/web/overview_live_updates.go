package web

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/master"
)

const (
	// pollInterval is how often the master's task and worker counts are read while a browser is
	// connected. With many workers, a read can be slow and delay scheduling. The pause after a slow
	// read therefore grows to pollBackoff times the read's duration, up to maxPollInterval.
	pollInterval    = 50 * time.Millisecond
	pollBackoff     = 20
	maxPollInterval = time.Second

	// keepAliveInterval is the longest time that an event stream stays silent.
	keepAliveInterval = 15 * time.Second

	// maxOverviewWorkers limits the number of workers in the overview.
	maxOverviewWorkers = 100

	// maxOverviewQueues limits the number of queues in the overview.
	maxOverviewQueues = 20
)

// An overview is the event that /page/live pushes to browsers.
type overview struct {
	Role    string              `json:"role"`
	Addr    string              `json:"addr"`
	Tasks   master.Counts       `json:"tasks"`
	Running int                 `json:"running"` // The number of tasks and array ranges that occupy a slot.
	Slots   int                 `json:"slots"`   // The total slots of all live workers.
	Workers int                 `json:"workers"` // The number of live workers.
	Some    []master.WorkerView `json:"some"`    // Up to maxOverviewWorkers workers, sorted by name.
	// Up to maxOverviewQueues queues that have waiting tasks and are paused or full, sorted by
	// name.
	Queues  []master.QueueView  `json:"queues"`
	Deaths  []master.MoveView   `json:"deaths"`
	Minutes []master.MinuteView `json:"minutes"`
}

func newOverview(v master.View) overview {
	o := overview{Role: v.Role, Addr: v.Addr, Tasks: v.Tasks, Queues: []master.QueueView{}, Deaths: v.Deaths, Minutes: v.Minutes, Some: []master.WorkerView{}}
	for _, q := range v.Queues {
		if isFull := placement.QueueIsFull(q.Most, q.Assigned); q.Waiting > 0 && (q.Paused || isFull) && len(o.Queues) < maxOverviewQueues {
			o.Queues = append(o.Queues, q)
		}
	}
	for _, w := range v.Workers {
		w.Rate, w.Ahead = 0, 0 // Clear these fields, because they change constantly and would cause needless pushes.
		if w.Alive {
			o.Workers++
			o.Slots += w.Slots
			o.Running += min(w.Load, w.Slots)
		}
		if len(o.Some) < maxOverviewWorkers {
			o.Some = append(o.Some, w)
		}
	}
	return o
}

// A poller reads the master's counts and caches them for all connected browsers.
type poller struct {
	board  func(context.Context) master.View
	active func(context.Context, any) error // Fetches the View of the active master.
	// Holds the cached snapshot. Receiving the snapshot empties the channel, so the channel also
	// acts as a lock.
	cache chan snapshot
}

type snapshot struct {
	at    time.Time
	pause time.Duration // How long the snapshot stays fresh.
	text  []byte        // The overview, encoded as JSON.

	activeAt time.Time   // When this standby last queried the active master.
	active   master.View // The active master's last response.
}

const (
	// activeQueryInterval is how often a standby master queries the active master. Only the active
	// master has the task counts per queue, the worker-loss recoveries and the last hour's
	// throughput.
	activeQueryInterval = time.Second

	// activeQueryTimeout limits how long a standby waits for the active master.
	activeQueryTimeout = time.Second
)

// mergeActive completes a standby master's view with the data that only the active master has.
func (p poller) mergeActive(ctx context.Context, v *master.View, last *snapshot) {
	if time.Since(last.activeAt) >= activeQueryInterval {
		ctx, cancel := context.WithTimeout(ctx, activeQueryTimeout)
		defer cancel()
		var active master.View
		if err := p.active(ctx, &active); err == nil {
			last.active = active
		}
		last.activeAt = time.Now()
	}
	if last.active.Queues != nil && last.active.Deaths != nil { // An older master omits these fields.
		v.Queues, v.Deaths, v.Minutes = last.active.Queues, last.active.Deaths, last.active.Minutes
	}
}

func newPoller(board func(context.Context) master.View, active func(context.Context, any) error) poller {
	p := poller{board: board, active: active, cache: make(chan snapshot, 1)}
	p.cache <- snapshot{}
	return p
}

// poll returns a recent overview as JSON, or nil if ctx ends.
func (p poller) poll(ctx context.Context) []byte {
	select {
	case last := <-p.cache:
		if time.Since(last.at) >= last.pause {
			began := time.Now()
			v := p.board(ctx)
			took := time.Since(began)
			if ctx.Err() != nil { // The view may be incomplete, so it must not be cached.
				p.cache <- last
				return nil
			}
			if v.Role == "standby" {
				p.mergeActive(ctx, &v, &last)
			}
			last.text, _ = json.Marshal(newOverview(v)) // Encoding an overview cannot fail.
			last.at, last.pause = time.Now(), max(pollInterval*9/10, min(pollBackoff*took, maxPollInterval))
		}
		p.cache <- last
		return last.text
	case <-ctx.Done():
		return nil
	}
}

// watch streams the overview as server-sent events, one per change.
func (p *Page) watch(w http.ResponseWriter, r *http.Request) {
	out := newStream(w, "text/event-stream")
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var sent []byte
	var at time.Time
	for {
		now := p.poller.poll(r.Context())
		var err error
		switch {
		case now == nil:
			return
		case !bytes.Equal(now, sent):
			_, err = fmt.Fprintf(out, "data: %s\n\n", now)
			sent, at = now, time.Now()
		case time.Since(at) > keepAliveInterval:
			_, err = fmt.Fprint(out, ":\n\n")
			at = time.Now()
		}
		if err != nil {
			return
		}
		select {
		case <-tick.C:
		case <-r.Context().Done():
			return
		}
	}
}

// A stream is a long-lived response. Each write is flushed and has its own deadline.
type stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

// streamWriteTimeout limits how long a client may block one write to a stream.
const streamWriteTimeout = 10 * time.Second

func newStream(w http.ResponseWriter, kind string) stream {
	s := stream{w, http.NewResponseController(w)}
	_ = s.control.SetReadDeadline(time.Time{}) // An error means that the server does not support deadlines.
	w.Header().Set("Content-Type", kind)
	return s
}

func (s stream) Write(b []byte) (int, error) {
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	n, err := s.w.Write(b)
	if err == nil {
		err = s.control.Flush()
	}
	return n, err
}
