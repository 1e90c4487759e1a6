package coordinator

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/go-zookeeper/zk"
	"github.com/google/uuid"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// Op is one operation of a [Session.Multi].
type Op struct {
	kind    opKind
	path    string
	data    []byte
	mode    Mode
	version int32
	access  *task.Access // overrides task.AccessOf for a create; may be nil
}

type opKind uint8

const (
	opCreate opKind = iota
	opSet
	opDelete
	opCheck
)

var opVerbs = [...]string{opCreate: "create", opSet: "set", opDelete: "delete", opCheck: "check"}

// CreateOp returns an operation that creates a znode. It does not copy data.
func CreateOp(path string, data []byte, mode Mode) Op {
	return Op{kind: opCreate, path: path, data: data, mode: mode}
}

// WithAccess returns a copy of a create operation that gives the new znode the specified
// permissions, instead of the default from [task.AccessOf].
func (o Op) WithAccess(access task.Access) Op {
	o.access = &access
	return o
}

// SetOp returns an operation that replaces a znode's data if the version matches. It does not copy
// data.
func SetOp(path string, data []byte, version int32) Op {
	return Op{kind: opSet, path: path, data: data, version: version}
}

// DeleteOp returns an operation that deletes a znode if the version matches.
func DeleteOp(path string, version int32) Op {
	return Op{kind: opDelete, path: path, version: version}
}

// CheckOp returns an operation that fails the multi unless the znode's data version matches. With
// [AnyVersion], the znode only has to exist.
//
// NB: a recreated znode restarts at version 0.
func CheckOp(path string, version int32) Op {
	return Op{kind: opCheck, path: path, version: version}
}

// Path returns the path of the operation's znode.
func (o Op) Path() string { return o.path }

// Size returns how many bytes the operation counts against [MaxMultiBytes].
func (o Op) Size() int { return opOverhead + len(o.path) + len(o.data) }

// String returns the operation's verb and path.
func (o Op) String() string { return opVerbs[o.kind] + " " + o.path }

// OpResult is the result of one operation of a multi.
type OpResult struct {
	Path string // the created znode, for a create
	Stat Stat   // the znode's new Stat, for a set
	Zxid int64  // zxid of the multi or of a later write; see [Children]
}

// MultiError identifies the operation that caused a multi to fail. None of the operations took
// effect.
type MultiError struct {
	Index int // position of Op in the multi
	Op    Op
	Err   error
}

func (e *MultiError) Error() string { return fmt.Sprintf("%v: %v", e.Op, e.Err) }

// Unwrap returns why the operation failed.
func (e *MultiError) Unwrap() error { return e.Err }

// Multi executes the operations in order as one atomic transaction. If an operation fails, nothing
// is written and the error wraps a *[MultiError]. A multi is limited by [MaxMultiOps] and
// [MaxMultiBytes].
func (s *Session) Multi(ctx context.Context, ops ...Op) ([]OpResult, error) {
	done, err := s.writer.checkedMulti(ctx, ops)
	return done.results(), err
}

// Commit is like [Session.Multi], but returns only the zxid of the multi or of a later write. It
// allocates much less memory for large multis.
func (s *Session) Commit(ctx context.Context, ops ...Op) (zxid int64, err error) {
	done, err := s.writer.checkedMulti(ctx, ops)
	return done.answer.Zxid, err
}

// PassNumbers returns operations that skip the next n sequence numbers of a directory. Skipping is
// needed when a manually created znode already has the name for an upcoming number, because the
// service would then reject the sequential create.
func PassNumbers(dir string, n int) (ops []Op) {
	for range n {
		path := dir + "/skip-" + uuid.NewString()
		ops = append(ops, CreateOp(path, nil, Persistent), DeleteOp(path, AnyVersion))
	}
	return ops
}

// EnsureTree creates the chroot and any missing top-level znodes of the queue. Any number of
// clients may call it concurrently. If Config.Identities is set, a new queue is restricted to those
// identities from the start.
//
// Stored data may lack every root except /workers, /tasks and /assign. If the session may not create
// such a root, as is the case for workers, EnsureTree leaves it for a master and succeeds.
func (s *Session) EnsureTree(ctx context.Context) error {
	if err := s.access.ensure(ctx); err != nil {
		return err
	}
	closed := s.acls.enforced()
	for _, root := range task.Roots() {
		// Without access control, these roots are created on demand.
		if (root == task.LocksPath || root == task.GroupsPath || root == secret.SharedPath || root == limits.OwnersPath) && !closed {
			continue
		}
		err := s.writer.ensure(ctx, root)
		isNeeded := root == task.WorkersPath || root == task.TasksPath || root == task.AssignPath
		if err != nil && (isNeeded || !errors.Is(err, ErrNoAuth)) {
			return err
		}
	}
	if closed {
		return s.access.restrictRoot(ctx)
	}
	return nil
}

// A writer encodes and sends multis. It also provides creates and deletes that are retried until their outcome is known.
type writer struct {
	tr     *transport
	root   chrootPath
	acls   *aclPolicy
	reader *reader
}

func (w *writer) checkedMulti(ctx context.Context, ops []Op) (multiReply, error) {
	if err := checkMulti(ops); err != nil {
		return multiReply{}, fmt.Errorf("multi: %w", err)
	}
	return w.multi(ctx, ops)
}

// fencedMulti executes ops in one multi, preceded by the fence operation. The fence is a check that
// fails if the caller has lost its term or its lock, and the fenced result reports whether it
// failed. The Index of a MultiError is a position in ops, and does not count the fence.
func (w *writer) fencedMulti(ctx context.Context, fence Op, ops []Op) (done multiReply, fenced bool, err error) {
	done, err = w.multi(ctx, append([]Op{fence}, ops...))
	if err == nil {
		done.fences = 1
	}
	if failed, ok := errors.AsType[*MultiError](err); ok {
		if failed.Index == 0 {
			return done, true, err
		}
		failed.Index--
	}
	return done, false, err
}

// multi sends a multi without checking the limits.
func (w *writer) multi(ctx context.Context, ops []Op) (multiReply, error) {
	call, size := zkconn.NewCall(1), 2*opOverhead // allowance for the frame's header and the end marker
	for _, op := range ops {
		size += op.Size()
	}
	call.Grow(size)
	var refused error
	call.Multi(func() {
		for i, op := range ops {
			if err := w.encode(call, op); err != nil && refused == nil {
				refused = &MultiError{Index: i, Op: op, Err: err}
			}
		}
	})
	if refused == nil {
		refused = w.guardTaskCounter(ctx, ops)
	}
	if refused != nil {
		return multiReply{}, fmt.Errorf("multi: %w", refused)
	}
	answer, err := w.tr.write(ctx, call)
	if err != nil {
		return multiReply{}, fmt.Errorf("multi of %d: %w", len(ops), err)
	}
	if answer.AllDone(len(ops)) {
		return multiReply{ok: true, root: w.root, answer: answer, ops: len(ops)}, nil
	}
	answers, _ := answer.Results(len(ops))
	if at := failedOp(answers); at >= 0 && at < len(ops) {
		_, err := translate(codeError(answers[at].Code))
		return multiReply{}, fmt.Errorf("multi: %w", &MultiError{Index: at, Op: ops[at], Err: w.explain(ops[at], err)})
	}
	return multiReply{}, fmt.Errorf("multi of %d: %w", len(ops), errMalformed)
}

// encode adds an operation to a call.
func (w *writer) encode(call *zkconn.Call, o Op) error {
	abs := w.root.abs(o.path)
	switch o.kind {
	case opSet:
		call.Set(abs, o.data, o.version)
	case opDelete:
		call.Delete(abs, o.version)
	case opCheck:
		call.Check(abs, o.version)
	default:
		acl, err := w.acls.forCreate(o.path)
		if o.access != nil && err == nil {
			acl = w.acls.table.Load().acl(*o.access)
		}
		call.Create(abs, o.data, acl, createFlags[o.mode])
		return err
	}
	return nil
}

// explain adds the required role to an operation's permission error.
func (w *writer) explain(o Op, err error) error {
	switch o.kind {
	case opSet:
		return w.acls.explain(err, o.path, writeRole)
	case opDelete:
		return w.acls.explain(err, parentOf(o.path), deleteRole)
	case opCheck:
		return w.acls.explain(err, o.path, readRole)
	default:
		return w.acls.explain(err, parentOf(o.path), createRole)
	}
}

// failedOp returns the index of the operation that made a multi fail, or -1. The operations after
// it report only that they were not executed. On some servers, the operations before it do the
// same.
func failedOp(answers []zkconn.Result) int {
	first := -1
	for i, answer := range answers {
		switch {
		case answer.Code == 0:
		case answer.Code != codeInconsistency:
			return i
		case first < 0:
			first = i
		}
	}
	return first
}

// A multiReply is the undecoded reply to a successful multi. The zero value represents a failed
// multi.
type multiReply struct {
	ok     bool
	root   chrootPath
	answer zkconn.Answer
	ops    int
	fences int // number of leading operations that are fencing checks
}

// results decodes the results of the caller's operations.
func (c multiReply) results() []OpResult {
	if !c.ok {
		return nil
	}
	answers, _ := c.answer.Results(c.ops) // writer.multi has validated the reply
	results := make([]OpResult, c.ops-c.fences)
	for i, a := range answers[c.fences:] {
		results[i].Stat, results[i].Zxid = statOf(a.Stat), c.answer.Zxid
		if a.Path != "" {
			results[i].Path = c.root.rel(a.Path)
		}
	}
	return results
}

// delete implements [Session.Delete].
func (w *writer) delete(ctx context.Context, path string, version int32) error {
	if err := checkPath(path, false); err != nil {
		return fmt.Errorf("delete %s: %w", path, err)
	}
	call := zkconn.NewCall(1)
	call.Delete(w.root.abs(path), version)
	if _, err := w.tr.write(ctx, call); err != nil {
		return fmt.Errorf("delete %s: %w", path, w.acls.explain(err, parentOf(path), deleteRole))
	}
	return nil
}

// remove deletes a znode, and retries after unknown outcomes. It returns nil if the znode does not
// exist.
func (w *writer) remove(ctx context.Context, path string) error {
	var pause Backoff
	for {
		err := w.tr.insist(ctx, func() error { return w.delete(ctx, path, AnyVersion) })
		switch {
		case err == nil, errors.Is(err, ErrNoNode):
			return nil
		case !w.tr.life.mayRetry(ctx, err):
			return err
		}
		if w.tr.life.backoff(ctx, &pause) != nil {
			return err
		}
	}
}

// ensure creates a persistent znode and its parents, if they are missing.
func (w *writer) ensure(ctx context.Context, path string) error {
	if err := w.ensureAbs(ctx, w.root.abs(path)); err != nil {
		return fmt.Errorf("ensure %s: %w", path, err)
	}
	return nil
}

// ensureAbs is like ensure, but its path includes the chroot.
func (w *writer) ensureAbs(ctx context.Context, abs string) error {
	exists, err := w.reader.existsAbs(ctx, abs)
	if err != nil || exists {
		return err
	}
	if parent := path.Dir(abs); parent != "/" {
		if err := w.ensureAbs(ctx, parent); err != nil {
			return err
		}
	}
	acl := worldACL
	if root := string(w.root); abs == root || strings.HasPrefix(abs, root+"/") { // the queue's ACLs do not apply above the chroot
		if acl, err = w.acls.forCreate(w.root.rel(abs)); err != nil {
			return err
		}
	}
	err = w.createIfMissing(ctx, abs, []byte{}, acl)
	return w.acls.explain(err, w.root.rel(path.Dir(abs)), createRole)
}

// createIfMissing creates a persistent znode unless it exists, and retries after unknown outcomes.
// abs includes the chroot.
func (w *writer) createIfMissing(ctx context.Context, abs string, data []byte, acl []zk.ACL) error {
	for {
		_, err := retryWrite(ctx, w.tr, func() (string, error) {
			return libWrite(ctx, w.tr, func(conn *zk.Conn) (string, error) { return conn.Create(abs, data, 0, acl) })
		})
		switch {
		case errors.Is(err, ErrNodeExists):
			return nil
		case errors.Is(err, ErrNoAuth):
			// The znode may exist despite the permission error: another client may have just
			// created it and restricted its parent. The server reports ErrNodeExists only to
			// clients that are permitted to create the znode.
			if exists, existsErr := w.reader.existsAbs(ctx, abs); exists || existsErr != nil {
				return existsErr
			}
			return err
		case !w.tr.life.mayRetry(ctx, err):
			return err
		}
	}
}

// ensureContainer creates a container znode and its parents, if they are missing. The service
// deletes a container some time after its last child is deleted. On servers without containers,
// ensureContainer creates a persistent znode.
func (w *writer) ensureContainer(ctx context.Context, at string) error {
	acl, err := w.acls.forCreate(at)
	if err != nil {
		return fmt.Errorf("ensure %s: %w", at, err)
	}
	for {
		_, err := retryWrite(ctx, w.tr, func() (string, error) {
			return libWrite(ctx, w.tr, func(conn *zk.Conn) (string, error) {
				return conn.CreateContainer(w.root.abs(at), []byte{}, zk.FlagContainer, acl)
			})
		})
		switch {
		case err == nil, errors.Is(err, ErrNodeExists):
			return nil
		case errors.Is(err, ErrNoNode):
			if err := w.ensure(ctx, path.Dir(at)); err != nil {
				return err
			}
		// The server can return ErrNoAuth even if the znode exists; w.ensure handles that case.
		case errors.Is(err, ErrRefused), errors.Is(err, ErrNoAuth):
			return w.ensure(ctx, at)
		case !w.tr.life.mayRetry(ctx, err):
			return fmt.Errorf("ensure %s: %w", at, err)
		}
	}
}
