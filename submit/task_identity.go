package submit

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// An identity distinguishes a task from another task with the same ID. IDs can repeat after the
// service goes back to older data, which also ends all sessions.
type identity struct {
	session   *coordinator.Session // the last session in which the ID referred to the task
	key       string               // the key in the spec; empty if unknown
	submitted int64                // Unix milliseconds, by the service's clock; 0 if unknown
}

// contradicts reports whether two identities belong to different tasks.
func (a identity) contradicts(b identity) bool {
	return a.key != "" && b.key != "" && a.key != b.key || a.submitted != 0 && b.submitted != 0 && a.submitted != b.submitted
}

// A goneError is [ErrGone] with a more precise message.
type goneError string

func (e goneError) Error() string { return string(e) }
func (goneError) Unwrap() error   { return ErrGone }

const (
	errVanished goneError = "the task disappeared during an outage: the service was restored from an older backup, or the task was deleted"
	errReplaced goneError = "this ID belongs to a different task: the service was restored from an older backup"
)

// verifyIdentity returns an error that wraps [ErrGone] unless the handle's ID still refers to the
// same task. It reads the task once per session. The first successful read defines the task.
func (h *Handle) verifyIdentity(ctx context.Context, s *coordinator.Session) error {
	known := h.identity.Load()
	if known != nil && known.session == s {
		return nil
	}
	now, err := readIdentity(ctx, s, h.id, known != nil && known.submitted == 0)
	if known != nil && errors.Is(err, ErrNoTask) { // a lagging server may not have the task yet
		if err = s.Sync(ctx, task.TasksPath); err == nil {
			now, err = readIdentity(ctx, s, h.id, known.submitted == 0)
		}
	}
	switch {
	case errors.Is(err, ErrNoTask) && known != nil:
		return errVanished
	case errors.Is(err, ErrNoTask), errors.Is(err, coordinator.ErrNoAuth):
		return nil // the caller's own read reports the problem
	case err != nil:
		return err
	case known != nil && known.contradicts(now):
		return errReplaced
	}
	h.identity.Store(&now)
	return nil
}

// readIdentity reads a task's identity from /tasks or the history. The key requires reading the
// spec, which can be large, so it is optional.
func readIdentity(ctx context.Context, s *coordinator.Session, id task.ID, withKey bool) (identity, error) {
	read := coordinator.ReadExists(task.Path(id))
	if withKey {
		read = coordinator.ReadData(task.Path(id))
	}
	got := s.ReadEach(ctx, []coordinator.Read{read})[0]
	if !errors.Is(got.Err, coordinator.ErrNoNode) {
		spec, _ := task.ParseSpec(got.Bytes)
		return identity{s, spec.Key, got.Stat.Ctime.UnixMilli()}, got.Err
	}
	f, err := findFinished(ctx, s, id)
	spec, _ := f.Known()
	found := identity{session: s, key: spec.Key}
	if !f.Submitted.IsZero() {
		found.submitted = f.Submitted.UnixMilli()
	}
	return found, err
}
