package library

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// keyPrefix marks an ID that names a task by its idempotency key.
const keyPrefix = "key="

// ParseID is like [task.ParseID], but returns the form key=K unchanged. [Client.Resolve] looks such an ID up.
func ParseID(text string) (task.ID, error) {
	switch {
	case text == keyPrefix:
		return "", errors.New(`the key after "key=" is empty: use a form such as key=order-17`)
	case IsKey(task.ID(text)):
		return task.ID(text), nil
	}
	return task.ParseID(text)
}

// IsKey reports whether an ID has the form key=K.
func IsKey(id task.ID) bool { return strings.HasPrefix(string(id), keyPrefix) }

// LookUp returns the task that a result of [ParseID] names. It makes requests only for a key.
func LookUp(ctx context.Context, q ops.Queue, id task.ID) (task.ID, error) {
	key, isKey := strings.CutPrefix(string(id), keyPrefix)
	if !isKey {
		return id, nil
	}
	id, err := q.TaskWithKey(ctx, key)
	if err != nil {
		return "", err
	}
	o, err := q.Outcome(ctx, id)
	if o.IsArray { // The key of a resumed array stays with its first run.
		id = o.Decider
	}
	return id, err
}

// Resolve parses an ID, and looks it up among the keys that a submit with this context would use. A durable function
// records the lookup as a step, because the key may expire or pass to another task before a replay.
func (c *Client) Resolve(ctx context.Context, text string) (task.ID, error) {
	id, err := ParseID(text)
	if err != nil || !IsKey(id) {
		return id, err
	}
	f := FunctionOf(ctx)
	if f == nil {
		return LookUp(ctx, c.Queue(ctx), id)
	}
	name := text
	if journal.CheckName(name) != nil {
		name = keyPrefix + journal.Hash(text)
	}
	value, err := f.recordAs(ctx, journal.Step, name, func(ctx context.Context, _ string) ([]byte, error) {
		found, err := LookUp(ctx, c.Queue(ctx), id)
		if err != nil {
			return nil, err
		}
		return json.Marshal(found)
	})
	if err == nil {
		err = json.Unmarshal(value, &id)
	}
	return id, err
}

// A keySender also sends messages to IDs of the form key=K. Its callers recognize a repeated send by that form.
type keySender struct {
	ops.Journals
	keys ops.Queue
}

func (c *Client) keySender(ctx context.Context) keySender {
	return keySender{c.Lookups(ctx), c.Queue(ctx)}
}

func (s keySender) Send(ctx context.Context, to task.ID, m durable.Message) error {
	to, err := LookUp(ctx, s.keys, to)
	if err != nil {
		return err
	}
	return s.Journals.Send(ctx, to, m)
}
