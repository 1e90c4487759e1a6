package blobstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/zkretry"
)

// A Change describes new settings. A nil field keeps its setting.
type Change struct {
	Location *Location `json:"location,omitempty"` // the new location; an empty object turns the store off
	Budget   *int64    `json:"budget,omitempty"`   // in bytes; 0 means no limit

	New bool `json:"new,omitempty" doc:"Create an empty store, even if the cluster has had a store at the location."`
}

// ErrRefused reports that the active master cannot use a location.
var ErrRefused = errors.New("the master cannot use this store")

// ErrSuspended reports that the cluster may not collect garbage until it adopts the store.
var ErrSuspended = errors.New("no blob was deleted")

// answerTimeout is how long a client waits for a master to accept a location, or to start a
// garbage collection.
const answerTimeout = 30 * time.Second

// ensureZnodes creates the store's znodes, unless they exist.
func ensureZnodes(ctx context.Context, s *coordinator.Session) error {
	settings := Settings{ID: newStoreID(), Budget: DefaultBudget}
	return zkretry.InSession(s, coordinator.ErrNodeExists).Do(ctx, func(s *coordinator.Session) error {
		if _, exists, err := s.Exists(ctx, Path); exists || err != nil {
			return err
		}
		_, err := s.Multi(ctx,
			coordinator.CreateOp(Path, encode(settings), coordinator.Persistent),
			coordinator.CreateOp(uploadKeyPath, []byte(rand.Text()), coordinator.Persistent),
			coordinator.CreateOp(uploadedPath, []byte("0"), coordinator.Persistent),
			coordinator.CreateOp(serversPath, nil, coordinator.Persistent),
			coordinator.CreateOp(pinsPath, nil, coordinator.Persistent))
		return err
	})
}

// Configure changes the settings. A new location takes effect only after the active master has
// written to it. The error wraps [ErrRefused] if the master could not.
func (c *Client) Configure(ctx context.Context, change Change) (settings Settings, err error) {
	var request locationRequest
	if change.Location != nil {
		request = locationRequest{location: *change.Location, isNew: change.New}
	}
	err = zkretry.Reconnecting(c.session).Do(ctx, func(s *coordinator.Session) error {
		err := ensureZnodes(ctx, s)
		if err == nil && request.location.URL != "" {
			err = request.send(ctx, s)
		}
		if err == nil {
			settings, err = update(ctx, s, change.apply)
		}
		if request.oldID != "" {
			return zkretry.Unfinished(err)
		}
		return err
	})
	return settings, err
}

// apply makes the part of a change that needs no master.
func (change Change) apply(s *Settings) bool {
	if change.Location != nil && change.Location.URL == "" {
		s.Location, s.Default, s.Usage = Location{}, false, Usage{}
	}
	if change.Budget != nil {
		s.Budget = *change.Budget
	}
	return true
}

// A locationRequest asks the active master to use a location.
type locationRequest struct {
	location Location
	isNew    bool
	oldID    string // the store's ID before the request was first sent
}

// send stores the request and waits for the answer. It is safe to repeat.
func (r *locationRequest) send(ctx context.Context, s *coordinator.Session) error {
	l := r.location
	settings, err := update(ctx, s, func(s *Settings) bool {
		r.oldID = cmp.Or(r.oldID, s.ID)
		if r.isNew && s.Location == l && s.ID != r.oldID { // The master has answered an earlier try.
			return false
		}
		s.Requested, s.RequestedNew, s.Refused = l, r.isNew, ""
		return true
	})
	for until := time.Now().Add(answerTimeout); err == nil && settings.Requested == l && time.Now().Before(until); {
		settings, err = poll(ctx, s)
	}
	if err != nil || settings.Requested == l {
		withdrawing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_, _ = update(withdrawing, s, func(s *Settings) bool {
			isOwn := s.Requested == l
			s.Requested, s.RequestedNew = Location{}, false
			return isOwn
		})
	}
	switch {
	case err != nil:
		return err
	case settings.Requested == l:
		return fmt.Errorf("%w: no active master responded within %s", ErrRefused, answerTimeout)
	case settings.Refused != "":
		return fmt.Errorf("%w: %s", ErrRefused, settings.Refused)
	case settings.Location != l:
		return fmt.Errorf("%w: another client has changed the store concurrently", ErrRefused)
	}
	return nil
}

// poll reads the settings after a short pause.
func poll(ctx context.Context, s *coordinator.Session) (Settings, error) {
	if err := async.Sleep(ctx, 25*time.Millisecond); err != nil {
		return Settings{}, err
	}
	data, _, err := s.Get(ctx, Path)
	return parseSettings(data), err
}

// Collect asks the masters for a garbage collection, and waits until it has finished.
func (c *Client) Collect(ctx context.Context) (Settings, error) {
	settings, err := c.awaitCollection(ctx, func() {})
	switch {
	case err != nil:
	case settings.Suspended != "":
		err = fmt.Errorf("%w: %s", ErrSuspended, settings.Suspended)
	case settings.Error != "":
		err = fmt.Errorf("the garbage collection failed: %s", settings.Error)
	}
	return settings, err
}

// awaitCollection requests a collection. While it waits, it calls the given function once per second.
func (c *Client) awaitCollection(ctx context.Context, meanwhile func()) (Settings, error) {
	settings, err := c.Require(ctx)
	if err != nil {
		return settings, err
	}
	s, err := c.session(ctx)
	if err != nil {
		return settings, err
	}
	settings, err = update(ctx, s, func(s *Settings) bool {
		s.Collect++
		return true
	})
	var called time.Time
	for want, until := settings.Collect, time.Now().Add(answerTimeout); err == nil && settings.Collected < want; {
		if time.Since(called) >= time.Second {
			called = time.Now()
			meanwhile()
		}
		if time.Now().After(until) {
			if _, running, err := s.Exists(ctx, collectorPath); err != nil || !running {
				return settings, fmt.Errorf("%w: no running master can access %s", ErrRefused, settings.URL)
			}
			until = time.Now().Add(answerTimeout)
		}
		settings, err = poll(ctx, s)
	}
	return settings, zkretry.Unfinished(err)
}

// Adopt makes this cluster the only cluster that may delete blobs from its store, and runs a garbage
// collection. If no master has the current directory, Adopt accepts an outdated copy.
func (c *Client) Adopt(ctx context.Context) (Settings, error) {
	settings, err := c.Require(ctx)
	if err != nil {
		return settings, err
	}
	s, err := c.session(ctx)
	if err != nil {
		return settings, err
	}
	if err := requestAdoption(ctx, s); err != nil {
		return settings, err
	}
	defer func() {
		withdrawing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		deleteEphemeral(withdrawing, s, adoptPath)
	}()
	root := settings.root()
	acceptOutdated := func() {
		if _, pending, _ := s.Exists(ctx, adoptPath); pending && !isServed(ctx, s, root) {
			_, _ = updateClaim(ctx, s, root.storeID(), func(c *claim) { c.Generations[root.place()] = 0 })
		}
	}
	if settings, err = c.awaitCollection(ctx, acceptOutdated); err != nil {
		return settings, zkretry.Unfinished(err)
	}
	_, pending, err := s.Exists(ctx, adoptPath)
	if err == nil && (pending || settings.Suspended != "") {
		err = fmt.Errorf("%w: %s", ErrRefused, cmp.Or(settings.Error, settings.Suspended, "no master has adopted the store"))
	}
	return settings, zkretry.Unfinished(err)
}

// requestAdoption stores the request. It is ephemeral, so it cannot take effect after the operator has given up.
// requestAdoption waits for an earlier request to end, because a killed client's request lasts as long as its session.
func requestAdoption(ctx context.Context, s *coordinator.Session) error {
	const patience = time.Minute // longer than the default session timeouts
	for until := time.Now().Add(patience); time.Now().Before(until); {
		if _, err := createEphemeral(ctx, s, adoptPath); !errors.Is(err, errBusy) {
			return err
		}
		if err := async.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w: another client is adopting it", ErrRefused)
}
