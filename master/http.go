package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// errServe means that the HTTP server has failed.
var errServe = errors.New("master: serve HTTP")

// serve starts the HTTP server, which runs until it is closed. If the server fails, it stops the
// master.
func (m *Master) serve(wg *sync.WaitGroup, stop context.CancelCauseFunc) *http.Server {
	own := http.NewServeMux()
	own.HandleFunc("GET /healthz", m.healthz)
	own.HandleFunc("GET /api/board", m.apiBoard)
	own.Handle("GET /metrics", m.Metrics())
	limited := httpguard.LimitRequests(maxRequests, own)
	mux := http.NewServeMux() // the page is not limited, so that it cannot starve these endpoints
	mux.Handle("/healthz", limited)
	mux.Handle("/api/board", m.gate.Protect(limited))
	mux.Handle("/metrics", m.gate.Protect(limited))
	if m.page == nil {
		m.page = m.gate.Protect(limited)
	}
	mux.Handle("/", m.page)
	server := &http.Server{
		Handler:           httpguard.MarkAll(httpguard.CheckHost(mux, m.advertised, m.cfg.Listen)),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      10 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
	}
	wg.Go(func() {
		if err := server.Serve(m.listener); !errors.Is(err, http.ErrServerClosed) {
			stop(fmt.Errorf("%w: %w", errServe, err))
		}
	})
	return server
}

// ServePage sets the handler for all paths that the master does not serve itself. It must be called
// before Run. Only requests with an accepted Host header reach the handler. The handler must limit
// its own concurrency.
func (m *Master) ServePage(page http.Handler) { m.page = page }

// maxRequests is the maximum number of concurrent HTTP requests.
const maxRequests = 100

// healthz responds with the master's role. The status is 200 if the master has a session, and 503
// otherwise.
func (m *Master) healthz(w http.ResponseWriter, r *http.Request) {
	v := m.View(r.Context())
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if v.Role == roleConnecting {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprintln(w, v.Role)
}

// apiBoard serves GET /api/board and responds with the [View].
func (m *Master) apiBoard(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(m.View(r.Context())) // an error means that the client has disconnected
}

// The values of View.Role.
const (
	roleLeading    = "leading"
	roleStandby    = "standby"
	roleConnecting = "connecting"
)

// viewTimeout is how long an HTTP request waits for the event loop that owns the scheduler.
const viewTimeout = 2 * time.Second

// View returns a snapshot of the master's state. The master's event loop takes the snapshot. If
// that loop is not running or does not respond within two seconds, the snapshot's Role is
// "connecting".
func (m *Master) View(ctx context.Context) View {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	reply := make(chan View, 1)
	select {
	case m.views <- reply:
		return <-reply
	case <-ctx.Done():
		return View{Role: roleConnecting, Addr: m.advertised, Workers: []board.WorkerView{}, Queues: []QueueView{}, Moves: []MoveView{}, Deaths: []MoveView{}, Minutes: []MinuteView{}}
	}
}

// serveQueries serves clients' queries about tasks, queues and limits over direct connections,
// until the returned function is called.
func (c *candidate) serveQueries(l *direct.Listener) (stop func()) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /search", c.searchTasks)
	mux.HandleFunc("GET /tasks", c.findTasks("name", (*board.Board).Named))
	mux.HandleFunc("GET /tasks/by-handler", c.findTasks("handler", (*board.Board).Calling))
	mux.HandleFunc("GET /queues", boardQuery(c, (*board.Board).Queues))
	mux.HandleFunc("GET /limits", boardQuery(c, (*board.Board).Limits))
	mux.HandleFunc("GET /owners", boardQuery(c, (*board.Board).Owners))
	mux.HandleFunc("GET /startable", c.listStartable)
	mux.HandleFunc("GET /place", c.findPlace)
	mux.HandleFunc("GET /extension", c.checkExtension)
	mux.HandleFunc("GET /holders", c.findHolders)
	mux.HandleFunc("GET /retries", c.retryCoverage)
	mux.HandleFunc("GET /ends", c.findEnds)
	mux.HandleFunc("GET /match", c.matchTasks)
	mux.HandleFunc("GET /board", c.m.apiBoard)
	mux.HandleFunc("GET "+machine.Path, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(machine.Report{
			Machine: machine.Here(""), Version: c.m.cfg.Version, Watchers: new(l.Watchers()),
			Key: machine.KeyFileOf(c.m.cfg.KeyFile), APICertificate: machine.KeyFileOf(c.m.cfg.APICertFile),
			Certificate: machine.KeyFileOf(c.m.cfg.CertFile), CA: machine.KeyFileOf(c.m.cfg.CAFile),
		})
	})
	all := http.NewServeMux() // transfers have their own request limit, so that they cannot starve the queries
	all.Handle("/", httpguard.LimitRequests(maxRequests, mux))
	all.Handle("GET /standby", httpguard.LimitRequests(maxRequests, &c.standbys))
	all.Handle("GET "+heartbeatsPath, httpguard.LimitRequests(maxRequests, &c.heartbeats))
	all.Handle(blob.URLPrefix, httpguard.LimitRequests(2*maxRequests, c.blobs))
	server := &http.Server{
		Handler:           all,
		ReadHeaderTimeout: 5 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    64 << 10,
	}
	ended := make(chan struct{})
	go func() { // exits when stop is called
		defer close(ended)
		_ = server.Serve(l.HTTP())
	}()
	return func() {
		_ = server.Close()
		<-ended
	}
}

// findTasks returns the handler of a search with the query PARAMETER=VALUE&below=N, which responds with [task.Named].
// Only clients of release 1.6.0 send it, during a rolling upgrade.
func (c *candidate) findTasks(parameter string, find func(*board.Board, string, task.Seq) task.Named) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		below, err := strconv.ParseUint(r.FormValue("below"), 10, 32)
		if err != nil {
			http.Error(w, "below must be a task number", http.StatusBadRequest)
			return
		}
		c.serveFromBoard(w, r, func(b *board.Board) any { return find(b, r.FormValue(parameter), task.Seq(below)) })
	}
}

// matchTasks serves GET /match?below=N&queue=NAME&owner=NAME&state=STATE and responds with a
// records.BulkMatch. The state parameter is repeatable.
func (c *candidate) matchTasks(w http.ResponseWriter, r *http.Request) {
	below, err := strconv.ParseUint(r.FormValue("below"), 10, 32)
	if err != nil {
		http.Error(w, "below must be a task number", http.StatusBadRequest)
		return
	}
	queue, states := r.FormValue("queue"), r.Form["state"]
	c.serveFromBoard(w, r, func(b *board.Board) any {
		return b.Match(task.Seq(below), queue, r.FormValue("owner"), slices.Contains(states, "waiting"), slices.Contains(states, "held"))
	})
}

// listStartable serves GET /startable?worker=REGISTRATION and responds with a placement.Startable.
func (c *candidate) listStartable(w http.ResponseWriter, r *http.Request) {
	worker := task.ParseRegistration([]byte(r.FormValue("worker")))
	c.serveFromBoard(w, r, func(b *board.Board) any { return b.Startable(&worker) })
}

// findPlace serves GET /place?task=N and responds with [placement.Report]. With workers=1, the report has the
// cause for each worker.
func (c *candidate) findPlace(w http.ResponseWriter, r *http.Request) {
	n, err := strconv.ParseUint(r.FormValue("task"), 10, 32)
	if err != nil {
		http.Error(w, "task must be a task number", http.StatusBadRequest)
		return
	}
	u := board.Unit{Task: task.Seq(n)}
	report := (*board.Board).Report
	if r.FormValue("workers") == "1" {
		report = (*board.Board).DetailedReport
	}
	c.serveFromBoard(w, r, func(b *board.Board) any { return report(b, u) })
}

// checkExtension serves GET /extension?task=ID&timeout=NANOSECONDS and responds with [placement.Extension].
func (c *candidate) checkExtension(w http.ResponseWriter, r *http.Request) {
	n, ok := task.ParseSeq(r.FormValue("task"))
	timeout, err := strconv.ParseUint(r.FormValue("timeout"), 10, 63)
	if !ok || err != nil {
		http.Error(w, "task must be a task ID, and timeout a number of nanoseconds", http.StatusBadRequest)
		return
	}
	c.serveFromBoard(w, r, func(b *board.Board) any { return b.Extension(n, time.Duration(timeout)) })
}

// findHolders serves GET /holders?task=ID and responds with [board.Board.Holders]. The parameter is repeatable.
func (c *candidate) findHolders(w http.ResponseWriter, r *http.Request) {
	var tasks []task.Seq
	for _, id := range r.URL.Query()["task"] {
		n, ok := task.ParseSeq(id)
		if !ok {
			http.Error(w, "task must be a task ID", http.StatusBadRequest)
			return
		}
		tasks = append(tasks, n)
	}
	c.serveFromBoard(w, r, func(b *board.Board) any { return b.Holders(tasks) })
}

// retryCoverage serves GET /retries and responds with a lookup.Coverage, or with null if this master has no index.
func (c *candidate) retryCoverage(w http.ResponseWriter, r *http.Request) {
	c.serveFromBoard(w, r, func(*board.Board) any {
		if c.reader.retries == nil {
			return nil
		}
		return c.reader.retries.index.Coverage()
	})
}

// findEnds serves GET /ends?since=MS and responds with [task.Ends].
func (c *candidate) findEnds(w http.ResponseWriter, r *http.Request) {
	since, err := strconv.ParseInt(r.FormValue("since"), 10, 64)
	if err != nil {
		http.Error(w, "since must be a time in Unix milliseconds", http.StatusBadRequest)
		return
	}
	c.serveFromBoard(w, r, func(b *board.Board) any { return b.Ends(time.UnixMilli(since)) })
}

// serveFromBoard runs the find function on the event loop that owns the scheduler, and writes its
// result as JSON.
func (c *candidate) serveFromBoard(w http.ResponseWriter, r *http.Request, find func(*board.Board) any) {
	c.serveInStages(w, r, func(b *board.Board) func() any {
		found := find(b)
		return func() any { return found }
	})
}

// serveInStages is like serveFromBoard, but find returns a function that completes the response outside the event loop.
func (c *candidate) serveInStages(w http.ResponseWriter, r *http.Request, find func(*board.Board) func() any) {
	ctx, cancel := context.WithTimeout(r.Context(), viewTimeout)
	defer cancel()
	reply := make(chan func() any, 1)
	select {
	case c.updates <- func(b *board.Board) { reply <- find(b) }:
	case <-ctx.Done():
		http.Error(w, "busy", http.StatusServiceUnavailable)
		return
	}
	complete := <-reply
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(complete()) // an error means that the client has disconnected
}

// boardQuery returns the handler of a query without parameters.
func boardQuery[T any](c *candidate, find func(*board.Board) T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c.serveFromBoard(w, r, func(b *board.Board) any { return find(b) })
	}
}

// View is a snapshot of the master's state. It is the response of GET /api/board.
type View struct {
	Role    string       `json:"role"` // "leading", "standby" or "connecting"
	Addr    string       `json:"addr"`
	Term    int32        `json:"term,omitempty"`
	Tasks   Counts       `json:"tasks"`
	Workers []WorkerView `json:"workers"`
	Queues  []QueueView  `json:"queues"`
	Limits  []LimitView  `json:"limits"`
	Moves   []MoveView   `json:"moves"`   // recent moves, newest first
	Deaths  []MoveView   `json:"deaths"`  // recent worker-loss recovery moves, newest first
	Minutes []MinuteView `json:"minutes"` // throughput of the last hour, oldest first

	Suspended int `json:"suspended"` // durable functions that wait; Tasks.Delayed includes them

	Hooks     records.HookHealth  `json:"hooks"`      // hooks that failed or do not start
	OrderKeys records.OrderReport `json:"order_keys"` // order keys that failed tasks or deadlocks block

	Unserved []placement.Unserved `json:"unserved,omitempty"` // waiting tasks that no live worker can run

	Memory limits.MemoryUsage `json:"memory,omitzero"` // the usage of the servers' memory budget

	// Members lists this master first. The active master adds the standbys that can reach it directly.
	Members []Member `json:"members,omitempty"`
}

// Counts holds the number of tasks in each state.
type Counts = board.Counts

// WorkerView describes one worker instance, dead or alive.
type WorkerView = board.WorkerView

// QueueView describes one queue and its settings.
type QueueView = task.QueueState

// LimitView describes one cluster-wide limit and its users.
type LimitView = task.LimitState

// MinuteView holds one minute of the throughput history.
type MinuteView = board.Minute

// MoveView describes one executed scheduler action.
type MoveView struct {
	At      time.Time `json:"at"`
	Kind    string    `json:"kind"`
	Task    task.ID   `json:"task,omitempty"`
	From    string    `json:"from,omitempty"`
	To      string    `json:"to,omitempty"`
	Attempt int       `json:"attempt,omitempty"`
}

// view returns a snapshot that shares no memory with the board.
func (c *candidate) view(role string, term int32) View {
	return View{
		Role: role, Addr: c.m.advertised, Term: term,
		Tasks: c.b.Counts(), Workers: c.b.Workers(), Queues: c.b.Queues(), Limits: c.b.Limits(), Moves: c.recent.views(), Deaths: c.deaths.views(), Minutes: c.b.Minutes(),
		Suspended: c.b.Suspended(), Hooks: c.b.Hooks(), OrderKeys: c.b.BlockedOrderKeys(), Members: c.standbys.after(c.m.member()),
		Unserved: c.b.Unserved(), Memory: c.b.Memory(),
	}
}

// A moveJournal is a ring buffer of recent moves. The zero value is empty.
type moveJournal struct {
	ring [journalSize]MoveView
	n    int // total number of moves added
}

const journalSize = 50

func (j *moveJournal) add(at time.Time, m board.Move) {
	v := MoveView{At: at, Kind: m.Kind.String(), From: m.From, To: m.To}
	if m.Kind.HasUnit() {
		v.Task = m.Unit.ID()
	}
	if m.Kind != board.Retire && m.Kind != board.Refuse {
		v.Attempt = m.Attempt
	}
	j.ring[j.n%journalSize] = v
	j.n++
}

func (j *moveJournal) views() []MoveView {
	out := make([]MoveView, 0, min(j.n, journalSize))
	for i := j.n - 1; i >= max(0, j.n-journalSize); i-- {
		out = append(out, j.ring[i%journalSize])
	}
	return out
}
