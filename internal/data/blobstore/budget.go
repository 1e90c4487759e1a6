package blobstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// A garbage collection measures the usage. Between collections, all processes add their uploads to
// the counter in uploadedPath. Small uploads are added in batches, so they rarely need a write.

// ErrOverBudget reports that an upload would exceed the store's budget.
var ErrOverBudget = errors.New("the blob store's budget is too small")

// batchFraction is the inverse of the part of the budget that a process may upload before it adds
// to the counter.
const batchFraction = 10_000

// uncounted holds a client's uploads that are neither in the counter nor measured.
type uncounted struct {
	mu       sync.Mutex
	bytes    int64
	measured time.Time // of the latest garbage collection that the client knows
}

// add adds bytes and returns the total. It starts over after each garbage collection.
func (u *uncounted) add(settings Settings, bytes int64) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if settings.Measured.After(u.measured) {
		u.bytes, u.measured = 0, settings.Measured
	}
	u.bytes += bytes
	return u.bytes
}

// take removes and returns the total, if it has reached the given minimum. Otherwise it returns 0.
func (u *uncounted) take(minimum int64) (bytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bytes >= minimum {
		bytes, u.bytes = u.bytes, 0
	}
	return bytes
}

// Admit returns [ErrNoStore] or [ErrOverBudget] unless the store accepts this many more bytes.
func (c *Client) Admit(ctx context.Context, size int64) error {
	settings, err := c.Require(ctx)
	if err != nil || settings.Budget == 0 || size == 0 {
		return err
	}
	used := settings.Bytes + c.uncounted.add(settings, 0)
	_ = c.withSession(ctx, func(s *coordinator.Session) error { // the measured usage must do after an error
		uploaded, _, err := readUploaded(ctx, s)
		used += max(0, uploaded-settings.Counted)
		return err
	})
	if size <= settings.Budget-used {
		return nil
	}
	return fmt.Errorf(`%w: %s of %s are in use; remove old tasks with "mw rm", or raise the budget with "mw store set --budget"`,
		ErrOverBudget, SizeText(used), SizeText(settings.Budget))
}

// SizeText formats a number of bytes for a message.
func SizeText(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%dB", n)
	}
	return task.SizeText(n)
}

// countUpload charges a finished upload to the budget. After an error, the next upload tries again.
func (c *Client) countUpload(ctx context.Context, size int64) {
	settings, err := c.Settings(ctx)
	if err != nil {
		return
	}
	c.uncounted.add(settings, size)
	batch := c.uncounted.take(cmp.Or(settings.Budget, DefaultBudget) / batchFraction)
	if batch > 0 && c.withSession(ctx, func(s *coordinator.Session) error { return addUploaded(ctx, s, batch) }) != nil {
		c.uncounted.add(settings, batch)
	}
}

// readUploaded returns the counter and the version of its znode. The counter is 0 after an error.
func readUploaded(ctx context.Context, s *coordinator.Session) (bytes int64, version int32, err error) {
	data, stat, err := s.Get(ctx, uploadedPath)
	bytes, _ = strconv.ParseInt(string(data), 10, 62) // the range leaves room for sums
	return bytes, stat.Version, err
}

func addUploaded(ctx context.Context, s *coordinator.Session, bytes int64) error {
	const tries = 20
	for range tries {
		uploaded, version, err := readUploaded(ctx, s)
		if err == nil {
			_, err = s.Set(ctx, uploadedPath, strconv.AppendInt(nil, uploaded+bytes, 10), version)
		}
		if !errors.Is(err, coordinator.ErrBadVersion) {
			return err
		}
	}
	return coordinator.ErrBadVersion
}
