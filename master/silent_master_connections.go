package master

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

const heartbeatsPath = "/heartbeats"

// A heartbeatSender sends heartbeats to standbys while its master is active. Each heartbeat follows a round trip
// to the servers, so a master that has lost only the servers is silent too.
type heartbeatSender struct {
	s      *coordinator.Session
	latest atomic.Pointer[sendingTerm] // nil before the first term
}

type sendingTerm struct {
	*coordinator.Term
	start time.Time // by this process's clock
}

func (h *heartbeatSender) begin(term *coordinator.Term) {
	h.latest.Store(&sendingTerm{term, time.Now()})
}

// ServeHTTP sends one line per heartbeat, with the term's age in milliseconds, until the term ends.
func (h *heartbeatSender) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	term, ctx, response := h.latest.Load(), r.Context(), http.NewResponseController(w)
	for term != nil && h.s.Sync(ctx, task.MasterPath) == nil && term.Context().Err() == nil {
		_ = response.SetWriteDeadline(time.Now().Add(time.Minute)) // replaces the server's limit on the whole response
		fmt.Fprintln(w, time.Since(term.start).Milliseconds())
		if response.Flush() != nil || async.Sleep(ctx, heartbeatInterval) != nil {
			return
		}
	}
}

// receiveHeartbeats passes the term's age from each heartbeat to the beat function, until ctx is done.
func receiveHeartbeats(ctx context.Context, master http.RoundTripper, beat func(age time.Duration)) {
	for {
		readHeartbeats(ctx, master, beat)
		if async.Sleep(ctx, heartbeatInterval) != nil {
			return
		}
	}
}

// readHeartbeats reads from one connection. It abandons a silent connection, because TCP can take minutes to resume
// after a partition.
func readHeartbeats(ctx context.Context, master http.RoundTripper, beat func(age time.Duration)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	abandon := time.AfterFunc(recoveryTime, cancel)
	defer abandon.Stop()
	resp, err := get(ctx, master, heartbeatsPath)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for lines := bufio.NewReader(resp.Body); resp.StatusCode == http.StatusOK; {
		var age int64
		if _, err := fmt.Fscanln(lines, &age); err != nil {
			return
		}
		abandon.Reset(recoveryTime)
		beat(time.Duration(age) * time.Millisecond)
	}
}

func get(ctx context.Context, peer http.RoundTripper, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}
	return peer.RoundTrip(req)
}

// avoidHost keeps new tasks away from the workers on the host of a silent master, until each worker responds.
// Otherwise those tasks would wait until the worker's session expires. A worker that is still registered after
// the session timeout gets tasks in any case.
func (l *leader) avoidHost(master task.Direct) {
	limit := l.s.Timeout()
	onHost := func(worker task.Direct) bool { return shareHost(worker, master) }
	for name, at := range l.b.PauseWorkers(onHost, limit) {
		l.wg.Go(func() {
			ctx, cancel := context.WithTimeout(l.term.Context(), limit)
			defer cancel()
			if awaitResponse(ctx, l.transportTo(at)) != nil {
				return
			}
			select {
			case l.updates <- func(b *board.Board) { b.ResumeWorker(name) }:
			case <-ctx.Done():
			}
		})
	}
}

// shareHost reports whether two endpoints have the same network stack or the same address.
func shareHost(a, b task.Direct) bool {
	hostA, _, _ := net.SplitHostPort(a.Addr)
	hostB, _, _ := net.SplitHostPort(b.Addr)
	return a.Stack != "" && a.Stack == b.Stack || hostA != "" && hostA == hostB
}

// awaitResponse returns nil when the peer has sent any HTTP response.
func awaitResponse(ctx context.Context, peer http.RoundTripper) error {
	for {
		if resp, err := get(ctx, peer, "/"); err == nil {
			resp.Body.Close()
			return nil
		}
		if err := async.Sleep(ctx, heartbeatInterval); err != nil {
			return err
		}
	}
}
