package main

import (
	"context"
	"crypto/rand"
	"strings"
)

// A queue is a running queue with its clients.
type queue struct {
	// nodes lists the addresses that the clients are spread over.
	nodes []string

	dial dialFunc

	// checkReplication returns an error unless every server has an up-to-date replica. It may be nil.
	checkReplication func(context.Context) error

	completions *completionWaiter // nil if the workers do not count their tasks
	clients     []client
}

// A dialFunc connects a new client to one of a queue's nodes.
type dialFunc func(ctx context.Context, node string) (client, error)

// A client submits tasks. It is not safe for concurrent use.
type client interface {
	// submit submits n copies of a task, as a batch if n > 1, and returns once they are durable.
	submit(ctx context.Context, n int, spec taskSpec) error

	close()
}

// A resultClient is a client that receives the results of its tasks.
type resultClient interface {
	// awaitNewest waits for the result of the client's newest task, unless the client already has it.
	awaitNewest(ctx context.Context) error
}

// A taskSpec describes a no-op task. The zero value is an empty task without a key.
type taskSpec struct {
	payload string
	key     keyKind // each submit has a new key of this kind
}

// A keyKind is one of mw's ways to deduplicate tasks.
type keyKind int

const (
	noKey keyKind = iota
	idempotencyKey
	expiringKey
	uniqueKey
	debounceKey
)

// randomText returns n random letters and digits.
func randomText(n int) string {
	var text strings.Builder
	for text.Len() < n {
		text.WriteString(rand.Text())
	}
	return text.String()[:n]
}

// connect adds clients until the queue has n, and assigns them to the nodes in turn.
func (q *queue) connect(ctx context.Context, n int) error {
	for i := len(q.clients); i < n; i++ {
		c, err := q.dial(ctx, q.nodes[i%len(q.nodes)])
		if err != nil {
			return err
		}
		q.clients = append(q.clients, c)
	}
	return nil
}

// submit submits n tasks on one of the queue's clients, and counts them for [queue.finish].
func (q *queue) submit(ctx context.Context, c client, n int, spec taskSpec) error {
	if q.completions != nil {
		q.completions.submitted.Add(int64(n))
	}
	if spec.payload != "" { // mw's history would store equal payloads only once.
		prefix := rand.Text()
		spec.payload = prefix + spec.payload[len(prefix):]
	}
	return c.submit(ctx, n, spec)
}

// finish waits until all submitted tasks are done. It must not be called concurrently with [queue.submit].
func (q *queue) finish(ctx context.Context) error {
	if _, hasResults := q.clients[0].(resultClient); !hasResults {
		return q.completions.await(ctx, confirmed)
	}
	for _, c := range q.clients {
		if err := c.(resultClient).awaitNewest(ctx); err != nil {
			return err
		}
	}
	if q.completions == nil {
		return nil
	}
	return q.completions.await(ctx, handled) // a slower worker may still have older tasks
}

func (q *queue) close() {
	for _, c := range q.clients {
		c.close()
	}
}
