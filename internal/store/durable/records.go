// Package durable stores the journals and messages of durable functions. Native workers call it directly, and masters
// call it for remote workers. docs/internals/znodes.md describes the znodes, and why each transaction is safe.
package durable

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// Blobs holds large values. If the store is unavailable, errors wrap [coordinator.ErrTryLater].
type Blobs interface {
	// PutValue returns an empty key if the cluster has no store.
	PutValue(ctx context.Context, id task.ID, value []byte) (key string, err error)
	GetValue(ctx context.Context, key string) ([]byte, error)
}

// A head is the data of a task's directories.
type head struct {
	Root    task.ID `json:"root,omitempty"` // see [task.Spec].RetryRoot
	Entries int     `json:"entries,omitempty"`
	Bytes   int     `json:"bytes,omitempty"`
	Holder  task.ID `json:"holder,omitempty"`  // the resumed task that last wrote the journal
	Evicted bool    `json:"evicted,omitempty"` // see [Sweeper].MaxBytes
	journal.Progress
}

// RetryRoot returns the [task.Spec].RetryRoot that is stored with a journal, which can outlive its task.
func RetryRoot(ctx context.Context, s *coordinator.Session, id task.ID) (task.ID, error) {
	got := s.GetEach(ctx, []string{journal.Path(id)})[0]
	return parseHead(got).Root, readError(got)
}

// isHeldByOther reports whether the journal belongs to an unfinished task other than id.
func (h head) isHeldByOther(ctx context.Context, s *coordinator.Session, id task.ID) (bool, error) {
	if _, ok := h.Holder.Seq(); !ok || h.Holder == id {
		return false, nil
	}
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadExists(task.StatusPath(h.Holder)), coordinator.ReadExists(task.Path(h.Holder))})
	return errors.Is(got[0].Err, coordinator.ErrNoNode) && got[1].Err == nil, readError(got...)
}

// parseHead treats a missing or damaged head as empty.
func parseHead(got coordinator.Got) (h head) {
	_ = json.Unmarshal(got.Bytes, &h)
	return h
}

// A record is the stored form of an entry. Its times come from the znode, so only the servers' clock matters.
type record struct {
	journal.Entry
	Seconds *float64 `json:"seconds,omitempty"`
}

func encode(v any) []byte {
	var data bytes.Buffer
	e := json.NewEncoder(&data)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // This package's records cannot fail.
	return bytes.TrimSpace(data.Bytes())
}

func parseRecord(got coordinator.Got) (r record, err error) {
	if got.Err != nil {
		return r, got.Err
	}
	if err := json.Unmarshal(got.Bytes, &r); err != nil {
		return r, journal.Refusef(`the journal has a damaged record; start again with "mw retry": %v`, err)
	}
	if r.At = got.Stat.Mtime.UTC(); r.Seconds != nil {
		r.Until = got.Stat.Ctime.Add(journal.Duration(*r.Seconds)).UTC()
	}
	return r, nil
}

// newContent returns the stored form of a value, and uploads the value if it is large.
func newContent(ctx context.Context, blobs Blobs, id task.ID, value []byte) (c journal.Content, err error) {
	c = journal.Content{Value: value, Bytes: len(value)}
	if err := journal.CheckSize(c.Bytes); err != nil || c.Bytes <= journal.MaxInline {
		return c, err
	}
	switch c.Blob, err = blobs.PutValue(ctx, id, value); {
	case err == nil && c.Blob != "":
		c.Value = nil
	case c.Bytes <= task.MaxResult: // Such a value need not wait for a store that is full or unavailable.
		c.Blob, err = "", nil
	case err == nil:
		err = journal.Refusef(`the value has %d bytes, but more than %d need a blob store: see "mw store"`, c.Bytes, task.MaxResult)
	}
	return c, err
}

// List returns a journal without the values in the blob store.
func List(ctx context.Context, s *coordinator.Session, id task.ID) (l journal.Listing, err error) {
	dirs := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren(journal.Path(id)), coordinator.ReadChildren(journal.MailboxPath(id))})
	if err := readError(dirs...); err != nil {
		return l, err
	}
	for _, name := range dirs[1].Names {
		if !strings.HasPrefix(name, journal.SkipPrefix) {
			l.Unread++
		}
	}
	all := s.GetEach(ctx, childPaths(journal.Path(id), dirs[0].Names))
	slices.SortFunc(all, func(a, b coordinator.Got) int { return cmp.Compare(a.Stat.Czxid, b.Stat.Czxid) })
	l.Entries = make([]journal.Entry, len(all))
	for i, got := range all {
		r, err := parseRecord(got)
		if err != nil {
			return l, err
		}
		l.Entries[i] = r.Entry
	}
	return l, nil
}

// A Wait is the state of the entry that a suspended task awaits.
type Wait struct {
	IsOver bool      // the task can continue before its deadline
	Until  time.Time // zero if there is no deadline
}

// ReadWait reads the state of the entry in [task.Attempt].Awaits. It is zero if there is no such entry.
func ReadWait(ctx context.Context, s *coordinator.Session, id task.ID, awaits string) (Wait, error) {
	key, _ := journal.ParseKey(awaits)
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadChildren(journal.MailboxPath(id)), coordinator.ReadData(journal.EntryPath(id, key))})
	r, _ := parseRecord(got[1]) // The next attempt reports a damaged record.
	message, isSkipped := journal.Mail(got[0].Names, key)
	return Wait{r.Done || isSkipped || message != "", r.Until}, readError(got...)
}

// readError returns the first error, except for missing znodes.
func readError(all ...coordinator.Got) error {
	for i := range all {
		if err := all[i].Err; err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
	}
	return nil
}

func childPaths(dir string, names []string) []string {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = dir + "/" + name
	}
	return paths
}

// errConflict means that a transaction must be built again from new reads.
var errConflict = fmt.Errorf("%w: concurrent writes to the journal or mailbox", coordinator.ErrTryLater)

const maxConflicts = 100

func retryConflicts(try func() error) (err error) {
	for range maxConflicts {
		if err = try(); err != errConflict {
			break
		}
	}
	return err
}

// commit writes a transaction. If the shared directories are missing, it creates them for the next try.
func commit(ctx context.Context, s *coordinator.Session, ops ...coordinator.Op) error {
	_, err := s.Commit(ctx, ops...)
	failed, ok := errors.AsType[*coordinator.MultiError](err)
	isMissing := errors.Is(err, coordinator.ErrNoNode)
	if !ok || !isMissing && !errors.Is(err, coordinator.ErrNodeExists) && !errors.Is(err, coordinator.ErrBadVersion) {
		return err
	}
	if isMissing && strings.HasPrefix(failed.Op.Path(), journal.RootPath) {
		for _, dir := range append([]string{task.GroupsPath, journal.RootPath, journal.WakeupsPath}, taskDirs...) {
			_, exists, err := s.Exists(ctx, dir) // Only masters may even try to create the first.
			if err == nil && !exists {
				_, err = s.Create(ctx, dir, nil, coordinator.Persistent)
			}
			if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
				return err
			}
		}
	}
	return errConflict
}

// taskDirs lists the directories that have one child per task.
var taskDirs = []string{journal.JournalsPath, journal.MailboxesPath, journal.SentPath}
