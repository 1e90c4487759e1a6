package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// Journal implements [ops.Journals].
func (c *Client) Journal(ctx context.Context, id task.ID) (journal.Listing, error) {
	return call(ctx, c, api.GetJournal, api.TaskPath{ID: id})
}

// JournalValue implements [ops.Journals].
func (c *Client) JournalValue(ctx context.Context, id task.ID, key journal.Key) (value []byte, err error) {
	in := api.JournalValueRequest{TaskPath: api.TaskPath{ID: id}, Kind: key.Kind, Name: key.Name, N: &key.N}
	err = download(ctx, c, api.GetJournalValue, in, func(body io.Reader) (err error) {
		value, err = io.ReadAll(body)
		return err
	})
	return value, err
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
func (c *Client) LoadJournal(ctx context.Context, instance string, in api.JournalRequest) (journal.Listing, error) {
	return call(ctx, c, api.LoadJournal, named(instance, in))
}

// PeekJournal returns the progress of the journal of a remote worker's job.
func (c *Client) PeekJournal(ctx context.Context, instance, job string) (journal.Progress, error) {
	return call(ctx, c, api.PeekJournal, named(instance, api.JournalRequest{Job: job}))
}

// WriteEntry performs one step, sleep or receive of a remote worker's job.
func (c *Client) WriteEntry(ctx context.Context, instance string, in api.EntryRequest) (journal.Reply, error) {
	return call(ctx, c, api.WriteEntry, named(instance, in))
}

// journalCallsTimeout limits how long a host that has failed behind a load balancer can block a worker's journal calls.
const journalCallsTimeout = 5 * time.Second

// CallJournals makes one request with the journal calls of a remote worker's jobs, and returns a result per call. If
// the request fails, all results are empty. The caller must repeat such calls on their own routes, which report errors.
func (c *Client) CallJournals(ctx context.Context, instance string, calls []api.JournalCall) []api.JournalResult {
	ctx, cancel := context.WithTimeout(ctx, journalCallsTimeout)
	defer cancel()
	at, in := c.current.Load(), named(instance, api.JournalCalls{Calls: calls})
	out, err := callOnce(sharedIf(ctx, true), c, c.bases[at%int64(len(c.bases))], api.CallJournals, in)
	if err == nil && len(out.Results) == len(calls) {
		c.outageLogged.Store(false)
		return out.Results
	}
	if o, isOutage := err.(*outage); isOutage && !errors.Is(err, errForeign) && ctx.Err() == nil {
		c.leave(at, o)
	}
	return make([]api.JournalResult, len(calls))
}
