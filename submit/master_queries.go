package submit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// A masterClient queries the master's HTTP endpoints for data that only the master has, or that
// would take many reads to compute from the znodes.
type masterClient struct {
	servers []string // the coordination servers; used to guess the master's address
	log     zerolog.Logger

	timedOut atomic.Pointer[time.Time] // when a shortcut last timed out
	coverage atomic.Pointer[cachedCoverage]

	isReleaseChecked atomic.Bool
}

// newMasterClient returns a masterClient for the queue on the given coordination servers.
func newMasterClient(servers []string, log zerolog.Logger) *masterClient {
	return &masterClient{servers: servers, log: log}
}

// checkRelease fails if a master is running that is too old for this client. A positive result is cached.
func (m *masterClient) checkRelease(ctx context.Context, s *coordinator.Session) error {
	if m.isReleaseChecked.Load() {
		return nil
	}
	if err := inventory.CheckMasterRelease(ctx, s, m.servers, m.log); err != nil {
		return err
	}
	m.isReleaseChecked.Store(true)
	return nil
}

// query sends a GET request to the active or most recent master, and decodes the JSON response.
func (m *masterClient) query(ctx context.Context, s *coordinator.Session, path string, response any) error {
	return m.send(ctx, s, http.MethodGet, path, nil, response)
}

// post is like query, for a request with a JSON body.
func (m *masterClient) post(ctx context.Context, s *coordinator.Session, path string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return m.send(ctx, s, http.MethodPost, path, bytes.NewReader(body), response)
}

func (m *masterClient) send(ctx context.Context, s *coordinator.Session, method, path string, body io.Reader, response any) error {
	data, _, err := s.Get(ctx, task.AssignPath)
	if err != nil {
		return err
	}
	at := task.ParseTerm(data).Direct
	if at == (task.Direct{}) {
		return errors.New("the master does not accept direct connections")
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+at.Addr+path, body)
	if err != nil {
		return err
	}
	client := &http.Client{Transport: direct.Transport(at, direct.Addrs(at, s.LocalAddr(), m.servers)...)}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(response)
}

// queryWithin is like Query, with a timeout.
func (m *masterClient) queryWithin(ctx context.Context, s *coordinator.Session, timeout time.Duration, path string, response any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return m.query(ctx, s, path, response)
}

// shortcut sends a query whose response only saves reads, and reports whether it succeeded. After a timeout, it
// sends no query for a while, because a firewall may block the master's port.
func (m *masterClient) shortcut(ctx context.Context, s *coordinator.Session, path string, response any) bool {
	const pause = 10 * time.Second
	if at := m.timedOut.Load(); at != nil && time.Since(*at) < pause {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, shortQueryTimeout)
	defer cancel()
	err := m.query(asking, s, path, response)
	if asking.Err() != nil && ctx.Err() == nil {
		m.timedOut.Store(new(time.Now()))
	}
	return err == nil
}

// holders is the [taskstore.Locator] of a client. Without IDs, or with too many for a URL, it returns all workers.
func (m *masterClient) holders(ctx context.Context, s *coordinator.Session, ids []task.ID) (workers []placement.Worker, ok bool) {
	const maxIDs = 2000
	query := make(url.Values)
	if len(ids) <= maxIDs {
		for _, id := range ids {
			query.Add("task", string(id))
		}
	}
	ok = m.shortcut(ctx, s, "/holders?"+query.Encode(), &workers)
	return workers, ok && workers != nil
}

type cachedCoverage struct {
	lookup.Coverage
	session *coordinator.Session
	at      time.Time
}

// retryCoverage implements [lookup.Finder].AskMaster. A bulk operation reuses the response for a moment.
func (m *masterClient) retryCoverage(ctx context.Context, s *coordinator.Session) lookup.Coverage {
	const maxAge = 200 * time.Millisecond
	c := m.coverage.Load()
	if c == nil || c.session != s || time.Since(c.at) > maxAge {
		c = &cachedCoverage{session: s, at: time.Now()}
		m.shortcut(ctx, s, "/retries", &c.Coverage)
		m.coverage.Store(c)
	}
	return c.Coverage
}

const (
	// Timeouts for queries to the master, which may be unreachable from this machine.
	// longQueryTimeout applies if the fallback is to read all tasks, and shortQueryTimeout if the
	// fallback is cheap.
	longQueryTimeout  = 5 * time.Second
	shortQueryTimeout = time.Second
)

// countQueues returns the master's per-queue counts, or nil if the master does not respond.
func (m *masterClient) countQueues(ctx context.Context, s *coordinator.Session) (states []task.QueueState) {
	if err := m.queryWithin(ctx, s, shortQueryTimeout, "/queues", &states); err != nil {
		m.log.Debug().Err(err).Msg("cannot read queue counts from the master")
		return nil
	}
	return states
}

// readLimits returns the named limits, and omits names that have no limit. The "counted" result
// reports whether the master supplied the usage of the limits.
func (m *masterClient) readLimits(ctx context.Context, s *coordinator.Session, names []string) (limits []task.LimitState, counted bool, err error) {
	for _, name := range names {
		if task.CheckLimit(name) != nil {
			continue
		}
		data, _, err := s.Get(ctx, task.LimitPath(name))
		if err == nil {
			limits = append(limits, task.LimitState{Name: name, Limit: task.ParseLimit(data)})
		} else if !errors.Is(err, coordinator.ErrNoNode) {
			return nil, false, err
		}
	}
	if len(limits) == 0 {
		return nil, true, nil
	}
	var states []task.LimitState
	if err := m.queryWithin(ctx, s, shortQueryTimeout, "/limits", &states); err != nil {
		m.log.Debug().Err(err).Msg("cannot read limit usage from the master")
		return limits, false, nil
	}
	for i, l := range limits {
		if at := slices.IndexFunc(states, func(s task.LimitState) bool { return s.Name == l.Name }); at >= 0 {
			limits[i] = states[at]
			limits[i].Limit = l.Limit // the master's copy may be stale
		}
	}
	return limits, true, nil
}

// queueSettings holds the content of /queues.
type queueSettings struct {
	byName       map[string]task.Queue
	restorePause *restorepause.Record
}

// readQueues returns the stored settings of all queues.
func readQueues(ctx context.Context, s *coordinator.Session) (q queueSettings, err error) {
	q.byName, err = readRecords(ctx, s, task.QueuesPath, task.ParseQueue)
	if _, isPaused := q.byName[restorepause.Name]; isPaused && err == nil {
		delete(q.byName, restorepause.Name)
		q.restorePause, err = lookup.RestorePause(ctx, s)
	}
	return q, err
}

// mergeQueues combines the stored settings with the master's task counts, and sorts the queues by
// name. The result always includes the default queue.
func mergeQueues(settings queueSettings, states []task.QueueState) (queues []task.QueueState) {
	all := map[string]task.QueueState{task.DefaultQueue: {}}
	for name := range settings.byName {
		all[name] = task.QueueState{}
	}
	for _, q := range states {
		all[q.Name] = q
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		q := all[name]
		q.Name, q.Queue = name, settings.byName[name] // the master's copy of the settings may be stale
		q.Paused = q.Paused || settings.restorePause.Pauses(name)
		queues = append(queues, q)
	}
	return queues
}

// Leads reports whether there is an active master.
func (c *Client) Leads(ctx context.Context) (bool, error) {
	return fetch(ctx, c, "check for an active master", func(s *coordinator.Session) (bool, error) {
		_, leads, err := s.Exists(ctx, task.MasterPath)
		return leads, err
	})
}

// Startable asks the active master which waiting tasks would start if enough workers like w joined.
// It needs a direct connection to the master.
func (c *Client) Startable(ctx context.Context, w task.Registration) (s placement.Startable, err error) {
	err = c.withSession(ctx, func(session *coordinator.Session) error {
		return c.master.queryWithin(ctx, session, longQueryTimeout, "/startable?worker="+url.QueryEscape(string(w.Encode())), &s)
	})
	if err != nil {
		return placement.Startable{}, fmt.Errorf("submit: ask the master for waiting tasks: %w", err)
	}
	return s, nil
}

// ReadBoard decodes the active master's /api/board view into view. It returns an error if the
// master is unreachable or does not serve the view.
func (c *Client) ReadBoard(ctx context.Context, view any) error {
	err := c.withSession(ctx, func(s *coordinator.Session) error { return c.master.query(ctx, s, "/board", view) })
	if err != nil {
		return fmt.Errorf("submit: read the master's scheduler state: %w", err)
	}
	return nil
}
