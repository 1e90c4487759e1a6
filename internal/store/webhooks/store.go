// Package webhooks performs the I/O of webhooks. A [Store] manages the allowed hosts and reads deliveries
// for clients. [Send] posts the pending deliveries on the active master. Package records describes the
// records.
package webhooks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/zkretry"
)

// ErrNoDelivery reports that a task has no pending or failed delivery.
var ErrNoDelivery = errors.New("no pending or failed webhook delivery")

// A Store reads and changes the znodes of webhooks.
type Store struct {
	// WithSession calls a function with a live session, and repeats the call after a temporary error.
	WithSession func(context.Context, func(*coordinator.Session) error) error
}

// A Status describes a delivery. It omits the URL, which may contain a token.
type Status struct {
	ID       string                `json:"id"`                    // The value of the header webhook-id.
	Task     string                `json:"task"`                  // The task whose final state is posted.
	Host     string                `json:"host"`                  // The receiver's host.
	State    records.DeliveryState `json:"state"`                 // The state of the delivery, not of the task.
	Ended    time.Time             `json:"ended"`                 // When the task finished.
	Attempts int                   `json:"attempts"`              // The number of requests so far.
	Last     time.Time             `json:"last_attempt,omitzero"` // When the last request was sent.
	Next     time.Time             `json:"next_attempt,omitzero"` // When the next request is due.
	Error    string                `json:"error,omitempty"`       // Why the last request failed.
}

// Hosts returns the allowed hosts, sorted by name.
func (st Store) Hosts(ctx context.Context) (hosts []string, err error) {
	err = st.WithSession(ctx, func(s *coordinator.Session) (err error) {
		hosts, err = children(ctx, s, records.WebhookHostsPath)
		return err
	})
	slices.Sort(hosts)
	return hosts, err
}

// CheckAllowed returns an error that wraps [records.ErrHostNotAllowed] unless all hosts are allowed.
func CheckAllowed(ctx context.Context, s *coordinator.Session, hosts []string) error {
	if len(hosts) == 0 {
		return nil
	}
	if err := s.Sync(ctx, records.WebhookHostsPath); err != nil {
		return err
	}
	allowed, err := children(ctx, s, records.WebhookHostsPath)
	for _, host := range hosts {
		if err == nil && !slices.Contains(allowed, host) {
			err = records.HostNotAllowed(host)
		}
	}
	return err
}

// Allow adds a canonical host to the allow list, and returns its signing secret. An existing host keeps
// its secret, unless rotate is true.
func (st Store) Allow(ctx context.Context, host string, rotate bool) (secret string, err error) {
	fresh := records.NewWebhookSecret()
	err = st.loop().Do(ctx, func(s *coordinator.Session) error {
		data, stat, err := s.Get(ctx, records.WebhookHostPath(host))
		if errors.Is(err, coordinator.ErrNoNode) {
			secret = fresh
			return createHost(ctx, s, host, records.WebhookSecrets{Secret: fresh})
		}
		old := parseSecrets(data)
		if secret = old.Secret; err != nil || secret == fresh || secret != "" && !rotate {
			return err
		}
		secret = fresh
		data = jsonfields.KeepUnknown[records.WebhookSecrets](data, encodeSecrets(old.Rotate(fresh, time.Now())))
		_, err = s.Set(ctx, records.WebhookHostPath(host), data, stat.Version)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("allow webhooks to %s: %w", host, err)
	}
	return secret, nil
}

// createHost creates a host's znode and all missing directories atomically.
func createHost(ctx context.Context, s *coordinator.Session, host string, secrets records.WebhookSecrets) error {
	if err := s.EnsureTree(ctx); err != nil { // The session must know the ACLs before it stores a secret.
		return err
	}
	var ops []coordinator.Op
	for _, dir := range []string{records.WebhooksPath, records.WebhookHostsPath, records.DeliveryPending.Dir(), records.DeliveryDone.Dir(), records.DeliveryFailed.Dir()} {
		_, exists, err := s.Exists(ctx, dir)
		if err != nil {
			return err
		}
		if !exists {
			ops = append(ops, coordinator.CreateOp(dir, nil, coordinator.Persistent))
		}
	}
	_, err := s.Commit(ctx, append(ops, coordinator.CreateOp(records.WebhookHostPath(host), encodeSecrets(secrets), coordinator.Persistent))...)
	return err
}

// Deny removes a canonical host from the allow list, and deletes its secret. The error wraps
// [records.ErrHostNotAllowed] if the host is not on the list.
func (st Store) Deny(ctx context.Context, host string) error {
	missing := fmt.Errorf("%s is not on the list: %w", host, records.ErrHostNotAllowed)
	return st.loop().Run(ctx, zkretry.Deletion(ctx, records.WebhookHostPath(host), missing))
}

// A Query selects deliveries. The zero Query selects the newest 50 of each state.
type Query struct {
	Task  string                `json:"task,omitempty"`
	State records.DeliveryState `json:"state,omitempty"`
	Limit int                   `json:"limit,omitempty"` // per state
}

// Deliveries returns the deliveries that match q, newest task first.
func (st Store) Deliveries(ctx context.Context, q Query) (all []Status, err error) {
	err = st.WithSession(ctx, func(s *coordinator.Session) error {
		all = []Status{}
		found, err := find(ctx, s, q)
		for _, r := range found {
			host, _ := records.WebhookHostOf(r.URL) // The master reports an invalid URL in the Error field.
			all = append(all, Status{r.ID, r.Event.ID, host, r.state, r.Ended, r.Attempts, r.Last, r.Next, r.Error})
		}
		return err
	})
	return all, err
}

// RecentFailures returns the newest failed delivery and the newest pending delivery whose last
// attempt failed within a day.
func (st Store) RecentFailures(ctx context.Context) (failures []Status, err error) {
	for _, state := range []records.DeliveryState{records.DeliveryFailed, records.DeliveryPending} {
		found, err := st.Deliveries(ctx, Query{State: state})
		if err != nil {
			return failures, err
		}
		if i := slices.IndexFunc(found, func(s Status) bool { return s.Error != "" && time.Since(s.Last) < 24*time.Hour }); i >= 0 {
			failures = append(failures, found[i])
		}
	}
	return failures, nil
}

// Retry makes a task's pending or failed delivery due immediately, with a full set of retries.
func (st Store) Retry(ctx context.Context, task string) error {
	var moved string // the znode that the previous try has tried to replace
	return st.loop().Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		found, err := find(ctx, s, Query{Task: task})
		switch {
		case err != nil:
			return err
		case inDoubt && len(found) > 0 && found[0].path != moved:
			return nil
		case len(found) == 0 || found[0].state == records.DeliveryDone:
			return fmt.Errorf("%s: %w", task, ErrNoDelivery)
		}
		r := found[0]
		r.Attempts, r.Error, r.Last, r.Next = 0, "", time.Time{}, time.Time{}
		_, err = s.Commit(ctx, r.moveOps(records.DeliveryPending)...)
		moved = r.path
		return err
	})
}

func (st Store) loop() zkretry.Loop {
	return zkretry.Loop{WithSession: st.WithSession, RetryOn: zkretry.WriteConflicts}
}

// A record is a delivery and its znode.
type record struct {
	records.Delivery
	state records.DeliveryState
	path  string
	data  []byte // as it was read
}

// Encode returns the record's new data.
func (r record) Encode() []byte {
	return jsonfields.KeepUnknown[records.Delivery](r.data, r.Delivery.Encode())
}

// moveOps returns the operations that store the record under another state.
func (r record) moveOps(to records.DeliveryState) []coordinator.Op {
	return []coordinator.Op{
		coordinator.DeleteOp(r.path, coordinator.AnyVersion),
		coordinator.CreateOp(to.Prefix(records.TaskOfDelivery(r.path[len(r.state.Dir())+1:])), r.Encode(), coordinator.Sequential),
	}
}

// find reads the deliveries that match q, newest task first.
func find(ctx context.Context, s *coordinator.Session, q Query) (found []record, err error) {
	index := make(map[string]int) // A delivery that moves between two listings appears in both.
	for _, state := range records.DeliveryStates() {
		if q.State != "" && q.State != state {
			continue
		}
		names, err := children(ctx, s, state.Dir())
		if err != nil {
			return nil, err
		}
		names = slices.DeleteFunc(names, func(name string) bool { return q.Task != "" && records.TaskOfDelivery(name) != q.Task })
		slices.SortFunc(names, records.CompareDeliveryNames)
		paths := names[max(0, len(names)-cmp.Or(q.Limit, 50)):]
		for i, name := range paths {
			paths[i] = state.Dir() + "/" + name
		}
		for i, got := range s.GetEach(ctx, paths) {
			if errors.Is(got.Err, coordinator.ErrNoNode) {
				continue
			} else if got.Err != nil {
				return nil, got.Err
			}
			r := record{records.ParseDelivery(got.Bytes, got.Stat.Czxid, got.Stat.Ctime), state, paths[i], got.Bytes}
			if at, seen := index[r.ID]; seen {
				found[at] = r
			} else {
				index[r.ID], found = len(found), append(found, r)
			}
		}
	}
	slices.SortFunc(found, func(a, b record) int { return cmp.Or(b.Ended.Compare(a.Ended), cmp.Compare(b.ID, a.ID)) })
	return found, nil
}

// children lists a directory that may not exist. The result is never nil.
func children(ctx context.Context, s *coordinator.Session, dir string) ([]string, error) {
	names, _, err := s.Children(ctx, dir)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return append([]string{}, names...), err
}

func parseSecrets(data []byte) (s records.WebhookSecrets) {
	_ = json.Unmarshal(data, &s) // Signing reports a missing secret.
	return s
}

func encodeSecrets(s records.WebhookSecrets) []byte {
	data, _ := json.Marshal(s) // plain data always has an encoding
	return data
}
