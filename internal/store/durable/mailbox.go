package durable

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Message is a value for one receive of a task.
type Message struct {
	Topic string
	Key   string // the idempotency key within the task and the topic
	Value []byte
}

// A storedMessage is the data of an unread message.
//
//mw:record Message: An unread message of a durable function.
type storedMessage struct {
	journal.Content
	Topic string `json:"topic"` // the topic to which the message was sent
}

// ErrFinished means that a message's task has finished.
var ErrFinished = errors.New("the task has finished")

// Send appends a message with a key to a task's mailbox. A repeated message succeeds without an effect, even after the
// task has finished. A message that arrives after the task's end is refused with [ErrFinished]. Any other message is
// received, or counted in [taskstore.Snapshot].UnreadMessages.
func Send(ctx context.Context, s *coordinator.Session, blobs Blobs, to task.ID, spec *task.Spec, m Message) error {
	id := journal.Of(to, spec)
	if id != to { // After concurrent resumes, the message must wake the task that holds the journal.
		got := s.GetEach(ctx, []string{journal.Path(id)})[0]
		h := parseHead(got)
		if isHeld, err := h.isHeldByOther(ctx, s, to); isHeld {
			to = h.Holder
		} else if err := cmp.Or(readError(got), err); err != nil {
			return err
		}
	}
	mailbox, sent := journal.MailboxPath(id), journal.SentPath+"/"+string(id)
	receipt, digest := sent+"/"+journal.Hash(m.Topic+"\n"+m.Key), journal.Hash(string(m.Value))
	return retryConflicts(func() error {
		// The receipt is read after the status, because the task may finish as soon as it has the message.
		got := s.ReadEach(ctx, []coordinator.Read{
			coordinator.ReadExists(task.StatusPath(to)), coordinator.ReadExists(task.Path(to)),
			coordinator.ReadExists(mailbox), coordinator.ReadExists(sent), coordinator.ReadData(receipt), coordinator.ReadData(limits.BacklogPath),
		})
		isFinished, unread, all, earlier := got[0].Err == nil || got[1].Err != nil, got[2], got[3], got[4]
		switch err := readError(got[:5]...); {
		case err != nil:
			return err
		case earlier.Err == nil && string(earlier.Bytes) == digest:
			return nil
		case earlier.Err == nil:
			return journal.Refusef("the key %.80q belongs to a message with another value: use a new key", m.Key)
		case isFinished:
			return ErrFinished
		case unread.Stat.NumChildren >= journal.MaxUnread:
			return journal.Refusef("the task has %d unread messages: send again after it has received some", journal.MaxUnread)
		case all.Stat.NumChildren >= journal.MaxMessages:
			return journal.Refusef("the task has reached its limit of %d messages: continue the work in a new task", journal.MaxMessages)
		}
		backlog := limits.ParseBacklog(got[5].Bytes)
		if err := admitMessage(ctx, s, backlog, to, spec, m); err != nil {
			return err
		}
		content, err := newContent(ctx, blobs, id, m.Value, inlineLimit(backlog))
		if err != nil {
			return err
		}
		ops := append(slices.Concat(wakeOps(to), dirOps(mailbox, unread.Err, spec), dirOps(sent, all.Err, spec)),
			coordinator.CreateOp(receipt, []byte(digest), coordinator.Persistent),
			coordinator.CreateOp(mailbox+"/"+journal.MessagePrefix(m.Topic), encode(storedMessage{content, m.Topic}), coordinator.Sequential))
		if err := commit(ctx, s, ops...); err != nil {
			return err
		}
		return withdrawIfLate(ctx, s, to, mailbox, receipt)
	})
}

// withdrawIfLate deletes a message that was stored after its task's end, and returns [ErrFinished]. The transaction
// of a send cannot prevent such a message, because ZooKeeper cannot check that a znode is absent.
func withdrawIfLate(ctx context.Context, s *coordinator.Session, to task.ID, mailbox, receipt string) error {
	got := s.ReadEach(ctx, []coordinator.Read{coordinator.ReadExists(task.StatusPath(to)), coordinator.ReadExists(task.Path(to))})
	if err := readError(got...); err != nil || got[0].Err != nil && got[1].Err == nil {
		return err
	}
	t, err := taskstore.Load(ctx, s, to, taskstore.Parts{})
	if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
		return err
	}
	got = s.ReadEach(ctx, []coordinator.Read{coordinator.ReadExists(receipt), coordinator.ReadChildren(mailbox)})
	sentAt := got[0].Stat.Czxid
	if err := readError(got...); err != nil || sentAt < t.EndZxid {
		return err
	}
	paths := childPaths(mailbox, got[1].Names)
	messages := s.GetEach(ctx, paths)
	i := slices.IndexFunc(messages, func(m coordinator.Got) bool { return m.Err == nil && m.Stat.Czxid == sentAt })
	if i < 0 { // A task that resumes the journal has received the message.
		return readError(messages...)
	}
	_, err = s.Commit(ctx, coordinator.DeleteOp(paths[i], coordinator.AnyVersion), coordinator.DeleteOp(receipt, coordinator.AnyVersion))
	if err != nil {
		return readError(coordinator.Got{Err: err})
	}
	return ErrFinished
}

// Skip ends the wait in [task.Attempt].Awaits as if its deadline had passed. It does nothing if that wait is over.
func Skip(ctx context.Context, s *coordinator.Session, to task.ID, spec *task.Spec, awaits string) (skipped bool, err error) {
	id := journal.Of(to, spec)
	key, _ := journal.ParseKey(awaits)
	err = retryConflicts(func() error {
		wait, err := ReadWait(ctx, s, to, spec, awaits)
		if skipped = !wait.IsOver && wait.canSkip; err != nil || !skipped {
			return err
		}
		mailbox := journal.MailboxPath(id)
		_, _, err = s.Get(ctx, mailbox)
		return commit(ctx, s, append(slices.Concat(wakeOps(to), dirOps(mailbox, err, spec)),
			coordinator.CreateOp(mailbox+"/"+journal.SkipName(key), nil, coordinator.Persistent))...)
	})
	return skipped, err
}

// wakeOps makes the master read a task's wait again.
func wakeOps(id task.ID) []coordinator.Op {
	return []coordinator.Op{
		coordinator.CheckOp(task.Path(id), coordinator.AnyVersion),
		coordinator.CreateOp(journal.WakeupsPath+"/"+string(id)+"_", nil, coordinator.Sequential),
	}
}

// MarkRecipients creates the child [journal.MailName] of the given tasks. It skips the tasks that have the child, are
// gone, or deny access.
func MarkRecipients(ctx context.Context, s *coordinator.Session, term *coordinator.Term, ids []task.ID) error {
	var paths []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		paths = append(paths, task.Path(id)+"/"+journal.MailName)
	}
	var ops []coordinator.Op
	for i, got := range s.GetEach(ctx, paths) {
		if got.Err != nil {
			ops = append(ops, coordinator.CreateOp(paths[i], nil, coordinator.Persistent))
		}
	}
	for batch := range slices.Chunk(ops, deleteBatch) {
		for len(batch) > 0 {
			err := term.Write(ctx, batch...)
			if err == nil {
				break
			}
			failed, ok := errors.AsType[*coordinator.MultiError](err)
			at := slices.IndexFunc(batch, func(op coordinator.Op) bool { return ok && op.Path() == failed.Op.Path() })
			if at < 0 {
				return err
			}
			batch = slices.Delete(batch, at, at+1)
		}
	}
	return nil
}

// dirOps creates one of a task's directories if a read has not found it.
func dirOps(path string, readErr error, spec *task.Spec) []coordinator.Op {
	if readErr == nil {
		return nil
	}
	return []coordinator.Op{coordinator.CreateOp(path, encode(head{Root: spec.RetryRoot}), coordinator.Persistent)}
}

const maxUnreadTopics = 10

// UnreadTopics returns some topics of a mailbox. It reads one message per topic.
func UnreadTopics(ctx context.Context, s *coordinator.Session, id task.ID) (topics []string, err error) {
	names, _, err := s.Children(ctx, journal.MailboxPath(id))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, err
	}
	var samples []string
	seen := make(map[string]bool)
	for _, name := range names {
		hash, _, _ := strings.Cut(name, "-")
		if !seen[hash] && len(samples) < maxUnreadTopics && !strings.HasPrefix(name, journal.SkipPrefix) {
			seen[hash], samples = true, append(samples, name)
		}
	}
	all := s.GetEach(ctx, childPaths(journal.MailboxPath(id), samples))
	for _, got := range all {
		var m storedMessage
		if json.Unmarshal(got.Bytes, &m) == nil { // The task may have consumed the message since the listing.
			topics = append(topics, m.Topic)
		}
	}
	slices.Sort(topics)
	return topics, readError(all...)
}
