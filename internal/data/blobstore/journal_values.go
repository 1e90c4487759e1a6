package blobstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// valuePatience is short, because the callers repeat their requests.
const valuePatience = 3 * time.Second

// PutValue stores a step's result or a message among the artifacts of a task. The key is empty if there is no store.
func (c *Client) PutValue(ctx context.Context, id task.ID, value []byte) (key string, err error) {
	if settings, err := c.Settings(ctx); err != nil || settings.URL == "" {
		return "", err
	}
	namespace, err := c.Namespace(ctx, id)
	if err == nil {
		err = c.Admit(ctx, int64(len(value)))
	}
	if key = blob.Key(namespace, blob.Sum(value)); err == nil {
		err = c.Store(valuePatience).Put(ctx, key, blob.Bytes(value))
	}
	return key, valueError(err)
}

// GetValue is the inverse of [Client.PutValue].
func (c *Client) GetValue(ctx context.Context, key string) ([]byte, error) {
	value, err := c.Store(valuePatience).ReadAll(ctx, key, journal.MaxValue)
	return value, valueError(err)
}

// valueError classifies an error as a refusal or as an outage.
func valueError(err error) error {
	if err == nil {
		return nil
	}
	for _, lasting := range []error{ErrNoStore, ErrOverBudget, blob.ErrNotFound, blob.ErrMismatch, blob.ErrMalformed} {
		if errors.Is(err, lasting) {
			return journal.Refusef("%v", err)
		}
	}
	return fmt.Errorf("%w (blob store: %v)", coordinator.ErrTryLater, err)
}

// markJournals marks the values of journals and mailboxes, which outlive their task if it was resumed.
func (c *collection) markJournals(ctx context.Context) error {
	for _, dir := range []string{journal.MailboxesPath, journal.JournalsPath} {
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
