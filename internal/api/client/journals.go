package client

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// Journal implements [ops.Journals].
func (c *Client) Journal(ctx context.Context, id task.ID) (journal.Listing, error) {
	return call(ctx, c, api.GetJournal, api.TaskPath{ID: id})
}

// PublishedState implements [ops.Journals].
func (c *Client) PublishedState(ctx context.Context, id task.ID) (journal.PublishedState, error) {
	return call(ctx, c, api.GetPublishedState, api.TaskPath{ID: id})
}

// Send implements [ops.Journals].
func (c *Client) Send(ctx context.Context, id task.ID, m durable.Message) error {
	if err := cmp.Or(journal.CheckName(m.Topic), journal.CheckSize(len(m.Value))); err != nil {
		return err
	}
	body := api.Message{Topic: m.Topic, Value: m.Value, Key: cmp.Or(m.Key, rand.Text())}
	return do(ctx, c, api.SendMessage, api.MessageQuery{TaskPath: api.TaskPath{ID: id}, Body: body})
}

// LoadJournal returns the journal of a remote worker's job.
func (c *Client) LoadJournal(ctx context.Context, instance, job string) ([]journal.Entry, error) {
	l, err := call(ctx, c, api.LoadJournal, named(instance, api.JournalRequest{Job: job}))
	return l.Entries, err
}

// OpenJournal is like [Client.LoadJournal], for a declared function.
func (c *Client) OpenJournal(ctx context.Context, instance, job string) (journal.Listing, error) {
	return call(ctx, c, api.LoadJournal, named(instance, api.JournalRequest{Job: job, Durable: true}))
}

// PeekJournal returns the progress of the journal of a remote worker's job.
func (c *Client) PeekJournal(ctx context.Context, instance, job string) (journal.Progress, error) {
	return call(ctx, c, api.PeekJournal, named(instance, api.JournalRequest{Job: job}))
}

// WriteEntry performs one step, sleep or receive of a remote worker's job.
func (c *Client) WriteEntry(ctx context.Context, instance, job string, r journal.Request) (journal.Reply, error) {
	in := api.EntryRequest{Job: job, Key: r.Key, Failure: r.Failure, Value: r.Value, Seconds: r.Seconds, Sent: r.Sent}
	in.Durable, in.Begin, in.Cancel, in.Task, in.Cases = r.Durable, r.Begin, r.Cancel, r.Task, r.Cases
	return call(ctx, c, api.WriteEntry, named(instance, in))
}
