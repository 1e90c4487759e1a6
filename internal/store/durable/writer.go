package durable

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/syntax/mask"
	"github.com/mwqueue/mw/task"
)

// An Attempt describes the attempt that uses a journal.
type Attempt struct {
	Task     task.ID
	Spec     *task.Spec
	Instance string
	Fence    int64 // the zxid that created the assignment
	Mask     *mask.Masker
	Blobs    Blobs

	IdempotencyKey string // see [journal.Progress].Origin
}

// IsReplay reports whether an attempt must load its journal. An array element must do so too, in order to be refused
// before its first step runs.
func IsReplay(spec *task.Spec, attempt int) bool {
	return attempt > 1 || spec.Journal != "" || spec.Array != nil
}

// A Writer writes one attempt's journal. It is safe for concurrent use. Every call can be repeated, in any session.
//
// Each transaction checks that the assignment exists, and advances the version of the journal's head. A later attempt
// on the same worker has an assignment with the same path, but it advances that version before it loads the journal.
type Writer struct {
	Attempt
	id task.ID // of the journal

	turn    chan struct{} // capacity 1; protects the fields below
	isKnown bool          // head and version are probably current, so a step needs no read
	head    head
	version int32 // -1 if the head does not exist
}

// NewWriter returns a Writer. If isEmpty is true, its first step assumes that the journal does not exist.
func NewWriter(a Attempt, isEmpty bool) *Writer {
	return &Writer{Attempt: a, id: journal.Of(a.Task, a.Spec), turn: make(chan struct{}, 1), isKnown: isEmpty, version: -1}
}

var errElement = journal.Refusef("an element of a job array or a fan-out has no journal: submit separate tasks instead")

// Load fences all earlier attempts, and returns the entries.
func (w *Writer) Load(ctx context.Context, s *coordinator.Session) ([]journal.Entry, error) {
	if w.Spec.Array != nil {
		return nil, errElement
	}
	err := w.transact(func() error {
		if _, _, err := w.read(ctx, s); err != nil {
			return err
		}
		return w.write(ctx, s, w.head)
	})
	if err != nil {
		return nil, err
	}
	l, err := List(ctx, s, w.id)
	return l.Entries, err
}

// Peek reads the journal's progress without writing.
func (w *Writer) Peek(ctx context.Context, s *coordinator.Session) (journal.Progress, error) {
	got := s.GetEach(ctx, []string{journal.Path(w.id)})[0]
	return parseHead(got).Progress, readError(got)
}

// Apply performs a request, and returns the entry with its value.
func (w *Writer) Apply(ctx context.Context, s *coordinator.Session, r journal.Request) (reply journal.Reply, err error) {
	switch err := r.Check(); {
	case err != nil:
		return reply, err
	case w.Spec.Array != nil:
		return reply, errElement
	case w.Spec.AtMostOnce && r.Kind != journal.Step:
		return reply, journal.Refusef("an at-most-once task cannot sleep or receive, because it would have to start again")
	case string(w.Mask.Bytes([]byte(r.Name))) != r.Name:
		return reply, journal.Refusef("the name contains the value of a secret, and names are not private: choose another name")
	}
	if r.Kind == journal.Step {
		reply.Entry, err = w.storeStep(ctx, s, r)
	} else {
		err = w.transact(func() (err error) {
			reply, err = w.tryWait(ctx, s, r)
			return err
		})
	}
	if err == nil && reply.Blob != "" && reply.Value == nil {
		reply.Value, err = w.Blobs.GetValue(ctx, reply.Blob)
	}
	return reply, err
}

// storeStep stores a step's result or failure, unless the step has a result already.
func (w *Writer) storeStep(ctx context.Context, s *coordinator.Session, r journal.Request) (journal.Entry, error) {
	value := w.Mask.Bytes(r.Value)
	content, err := newContent(ctx, w.Blobs, w.id, value)
	if err != nil {
		return journal.Entry{}, err
	}
	next := record{Entry: journal.Entry{Key: r.Key, Content: content, Failure: r.Failure, Done: !r.Failed, Command: r.Command}}
	next.Masked, next.Error = !bytes.Equal(value, r.Value), w.Mask.Excerpt(r.Error)
	next.Error = next.Error[:min(len(next.Error), journal.MaxError)]
	data := encode(next)
	err = w.transact(func() error {
		var old []byte
		if _, full := w.grown(1, len(data)); !w.isKnown || full != nil {
			got, _, err := w.read(ctx, s, coordinator.ReadData(journal.EntryPath(w.id, r.Key)))
			if err != nil {
				return err
			}
			if got[0].Err == nil {
				if stored, err := parseRecord(got[0]); err != nil || stored.Done {
					next = stored
					return err
				}
				old = got[0].Bytes
			}
		}
		return w.put(ctx, s, &next.Entry, old, data)
	})
	if next.Blob != "" && next.Blob == content.Blob {
		next.Value = value
	}
	return next.Entry, err
}

// tryWait begins a sleep or a receive, and completes it if possible. It gets the server's time from a write
// before it lists the mailbox, so a timeout never overlooks a message that was sent before the deadline.
func (w *Writer) tryWait(ctx context.Context, s *coordinator.Session, r journal.Request) (none journal.Reply, _ error) {
	mailbox := journal.MailboxPath(w.id)
	got, now, err := w.read(ctx, s, coordinator.ReadData(journal.EntryPath(w.id, r.Key)), coordinator.ReadChildren(mailbox))
	if err != nil {
		return none, err
	}
	e, old := record{journal.Entry{Key: r.Key}, r.Seconds}, got[0].Bytes
	if got[0].Err == nil {
		if e, err = parseRecord(got[0]); err != nil || e.Done {
			return journal.Reply{Entry: e.Entry}, err
		}
	}
	var consume []coordinator.Op
	name, isSkipped := journal.Mail(got[1].Names, r.Key)
	if isSkipped {
		consume = append(consume, coordinator.DeleteOp(mailbox+"/"+journal.SkipName(r.Key), coordinator.AnyVersion))
	}
	if name != "" && !isSkipped {
		message, err := parseRecord(s.GetEach(ctx, []string{mailbox + "/" + name})[0])
		if coordinator.IsOutdated(err) {
			return none, errConflict
		} else if err != nil {
			return none, err
		}
		if e.Done = true; e.IsDue(message.At) { // A late message waits for the next receive.
			e.TimedOut = true
		} else {
			e.Content, consume = message.Content, append(consume, coordinator.DeleteOp(mailbox+"/"+name, coordinator.AnyVersion))
		}
	} else if isSkipped || e.IsDue(now) {
		e.Done, e.TimedOut = true, r.Kind == journal.Receive
	} else if len(old) > 0 {
		return e.Suspension(now), nil
	}
	e.At, e.Until = time.Time{}, time.Time{}
	if err = w.put(ctx, s, &e.Entry, old, encode(e), consume...); err == nil && !e.Done {
		err = errConflict // The next try reads the deadline.
	}
	return journal.Reply{Entry: e.Entry}, err
}

func (w *Writer) transact(try func() error) error {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	return retryConflicts(try)
}

// read reads the head, verifies the assignment, and performs further reads, in that order. It also returns the time
// of the journal's last write.
func (w *Writer) read(ctx context.Context, s *coordinator.Session, more ...coordinator.Read) ([]coordinator.Got, time.Time, error) {
	reads := []coordinator.Read{coordinator.ReadData(journal.Path(w.id)), coordinator.ReadExists(task.AssignmentPath(w.Instance, w.Task))}
	got := s.ReadEach(ctx, append(reads, more...))
	if err := readError(got...); err != nil {
		return nil, time.Time{}, err
	}
	if got[1].Err != nil || got[1].Stat.Czxid != w.Fence {
		return nil, time.Time{}, journal.ErrStale
	}
	if w.head, w.version = (head{}), -1; got[0].Err == nil {
		w.version = got[0].Stat.Version
		_ = json.Unmarshal(got[0].Bytes, &w.head) // A damaged head only resets the limits.
	}
	err := w.checkHead(ctx, s)
	w.isKnown = w.isKnown && err == nil
	return got[2:], got[0].Stat.Mtime, err
}

// checkHead returns an error if the task must not continue the journal. Concurrent resumes create several tasks with
// one journal. The first writer holds the journal until it finishes.
func (w *Writer) checkHead(ctx context.Context, s *coordinator.Session) error {
	if w.head.Evicted {
		return journal.Refusef(`the journal was deleted to stay within "mw master --history-bytes"; "mw retry" runs all steps again`)
	}
	isHeld, err := w.head.isHeldByOther(ctx, s, w.Task)
	if isHeld {
		return journal.Refusef("%s was resumed twice, and %s continues its steps: follow that task instead", w.id, w.head.Holder)
	}
	return err
}

// grown returns the head of a larger journal, or an error if that journal exceeds a limit.
func (w *Writer) grown(entries, size int) (head, error) {
	h := head{Entries: w.head.Entries + entries, Bytes: w.head.Bytes + size, Progress: w.head.Progress}
	if h.Entries > journal.MaxEntries || h.Bytes > journal.MaxBytes {
		return h, journal.Refusef("the journal is full (at most %d entries and %d MiB): continue the work in a new task",
			journal.MaxEntries, journal.MaxBytes>>20)
	}
	return h, nil
}

// put creates an entry, or replaces its old data.
func (w *Writer) put(ctx context.Context, s *coordinator.Session, e *journal.Entry, old, data []byte, more ...coordinator.Op) error {
	op, added := coordinator.CreateOp(journal.EntryPath(w.id, e.Key), data, coordinator.Persistent), 1
	if len(old) > 0 {
		op, added = coordinator.SetOp(op.Path(), data, coordinator.AnyVersion), 0
	}
	h, err := w.grown(added, len(data)-len(old))
	if err != nil {
		return err
	}
	h.Origin = cmp.Or(h.Origin, w.IdempotencyKey)
	if e.Kind != journal.Step {
		h.Waiting = !e.Done
	}
	return w.write(ctx, s, h, append(more, op)...)
}

// write commits operations under the attempt's fence.
func (w *Writer) write(ctx context.Context, s *coordinator.Session, h head, ops ...coordinator.Op) error {
	if h.Root = w.Spec.RetryRoot; w.Task != w.id {
		h.Holder = w.Task
	}
	data := encode(h)
	advance := coordinator.SetOp(journal.Path(w.id), data, w.version)
	if w.version < 0 {
		advance = coordinator.CreateOp(advance.Path(), data, coordinator.Persistent)
	}
	fence := []coordinator.Op{coordinator.CheckOp(task.AssignmentPath(w.Instance, w.Task), coordinator.AnyVersion), advance}
	err := commit(ctx, s, append(fence, ops...)...)
	w.head, w.version, w.isKnown = h, w.version+1, err == nil
	return err
}
