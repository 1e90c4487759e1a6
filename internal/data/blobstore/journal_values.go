package blobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// valuePatience is short, because the callers repeat their requests.
const valuePatience = 3 * time.Second

// PutValue stores a step's result or a message among the artifacts of a task. The key is empty if there is no store.
func (c *Client) PutValue(ctx context.Context, id task.ID, value []byte) (key string, err error) {
	key, err = c.putValue(ctx, id, value, valuePatience)
	return key, tryLater(err)
}

// A Sender stores the values of messages. An attempt waits for the end of an outage, but a sender reports it.
type Sender struct{ *Client }

// PutValue is like [Client.PutValue], but its errors do not ask the caller to repeat the request.
func (s Sender) PutValue(ctx context.Context, id task.ID, value []byte) (key string, err error) {
	if len(value) <= task.MaxResult { // The caller can use a znode instead.
		return s.putValue(ctx, id, value, valuePatience)
	}
	return s.putValue(ctx, id, value, ClientPatience)
}

func (c *Client) putValue(ctx context.Context, id task.ID, value []byte, patience time.Duration) (key string, err error) {
	if settings, err := c.Settings(ctx); err != nil || settings.URL == "" {
		return "", err
	}
	namespace, err := c.Namespace(ctx, id)
	if err == nil {
		err = c.Admit(ctx, int64(len(value)))
	}
	if key = blob.Key(namespace, blob.Sum(value)); err == nil {
		err = c.Store(patience).Put(ctx, key, blob.Bytes(value))
	}
	return key, refuseIfLasting(err)
}

// GetValue is the inverse of [Client.PutValue].
func (c *Client) GetValue(ctx context.Context, key string) ([]byte, error) {
	value, err := c.Store(valuePatience).ReadAll(ctx, key, journal.MaxValue)
	if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrMismatch) {
		err = fmt.Errorf(`%w; restore the blob and use "mw resume"`, err)
	}
	return value, tryLater(refuseIfLasting(err))
}

// refuseIfLasting converts an error to a refusal if a repeated request would fail too.
func refuseIfLasting(err error) error {
	for _, lasting := range []error{ErrNoStore, ErrOverBudget, blob.ErrNotFound, blob.ErrMismatch, blob.ErrMalformed} {
		if errors.Is(err, lasting) {
			return journal.Refusef("%v", err)
		}
	}
	return err
}

// tryLater treats every error except a refusal as an outage.
func tryLater(err error) error {
	if err == nil || errors.Is(err, journal.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w (blob store: %v)", coordinator.ErrTryLater, err)
}

// valueDirs has the mailboxes first, because messages move from there to the journals.
var valueDirs = []string{journal.MailboxesPath, journal.JournalsPath}

// markJournals marks the values of journals and mailboxes, which outlive their task if it was resumed.
func (c *collection) markJournals(ctx context.Context) error {
	for _, dir := range valueDirs {
		names, _, err := listChildren(ctx, c.s, dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			delete(c.namespaces, TaskNamespace(c.tree, task.ID(name)))
		}
	}
	return nil
}

// readJournals adds the values of journals and mailboxes. After a resume, they still belong to the first task.
func (r *references) readJournals(ctx context.Context, s *coordinator.Session) error {
	for _, dir := range valueDirs {
		names, _, err := listChildren(ctx, s, dir)
		if err != nil {
			return err
		}
		values, err := async.Map(ctx, Concurrency, names, func(ctx context.Context, name string) (references, error) {
			return readValues(ctx, s, dir, task.ID(name))
		})
		if err != nil {
			return err
		}
		*r = append(*r, slices.Concat(values...)...)
	}
	return nil
}

func readValues(ctx context.Context, s *coordinator.Session, dir string, id task.ID) (r references, err error) {
	err = readUnsynced(ctx, s, dir+"/"+string(id), func(_ string, data []byte) {
		var e journal.Entry
		_ = json.Unmarshal(data, &e) // A request to skip a wait has no data.
		content := "unread message"
		if dir == journal.JournalsPath {
			content = fmt.Sprintf("%s %q", e.Kind, e.Name)
		}
		r.add(Referrer{Task: id}, content, e.Blob, plainKind)
	})
	return r, err
}
