package coordinator

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator/zkconn"
	"github.com/mwqueue/mw/task"
)

// Op is one operation of a [Session.Multi].
type Op struct {
	kind    opKind
	path    string
	data    []byte
	mode    Mode
	version int32
	access  *task.Access // of what is created; nil: as task.AccessOf says
}

type opKind uint8

const (
	opCreate opKind = iota
	opSet
	opDelete
	opCheck
)

var opVerbs = [...]string{opCreate: "create", opSet: "set", opDelete: "delete", opCheck: "check"}

// CreateOp creates a znode. The operation keeps data.
func CreateOp(path string, data []byte, mode Mode) Op {
	return Op{kind: opCreate, path: path, data: data, mode: mode}
}

// WithAccess returns the create with another access than [task.AccessOf] has for its path.
func (o Op) WithAccess(access task.Access) Op {
	o.access = &access
	return o
}

// SetOp replaces the data of a znode if it has that version. The operation
// keeps data.
func SetOp(path string, data []byte, version int32) Op {
	return Op{kind: opSet, path: path, data: data, version: version}
}

// DeleteOp removes a znode if its data has that version.
func DeleteOp(path string, version int32) Op {
	return Op{kind: opDelete, path: path, version: version}
}

// CheckOp refuses the multi unless the data of a znode has that version. With
// [AnyVersion] the znode only has to exist.
//
// NB: a znode that was deleted and created again starts at version 0 again.
func CheckOp(path string, version int32) Op {
	return Op{kind: opCheck, path: path, version: version}
}

// Path returns the path of the operation's znode.
func (o Op) Path() string { return o.path }

// Size returns how many bytes the operation counts against [MaxMultiBytes].
func (o Op) Size() int { return opOverhead + len(o.path) + len(o.data) }

// String returns verb and path.
func (o Op) String() string { return opVerbs[o.kind] + " " + o.path }

// addTo adds the operation to a call.
func (o Op) addTo(call *zkconn.Call, s *Session) error {
	abs := s.abs(o.path)
	switch o.kind {
	case opSet:
		call.Set(abs, o.data, o.version)
	case opDelete:
		call.Delete(abs, o.version)
	case opCheck:
		call.Check(abs, o.version)
	default:
		acl, err := s.aclOf(o.path)
		if o.access != nil && err == nil {
			acl = s.access.Load().acl(*o.access)
		}
		call.Create(abs, o.data, acl, createFlags[o.mode])
		return err
	}
	return nil
}

// denied adds to an error of the operation which role it takes.
func (o Op) denied(s *Session, err error) error {
	switch o.kind {
	case opSet:
		return s.denied(err, o.path, toWrite)
	case opDelete:
		return s.denied(err, parentOf(o.path), toDelete)
	case opCheck:
		return s.denied(err, o.path, toRead)
	default:
		return s.denied(err, parentOf(o.path), toCreate)
	}
}

// OpResult is the result of one operation of a multi.
type OpResult struct {
	Path string // of the znode that was created
	Stat Stat   // of the znode after a set
	Zxid int64  // of the multi, or of a later write; see [Children]
}

// MultiError says which operation failed, so that the multi was not executed.
type MultiError struct {
	Index int // of the operation
	Op    Op
	Err   error
}

func (e *MultiError) Error() string { return fmt.Sprintf("%v: %v", e.Op, e.Err) }

// Unwrap returns why the operation failed.
func (e *MultiError) Unwrap() error { return e.Err }

// Multi carries out all operations, in order and as one write, or none. If one of them
// fails, the error wraps a *[MultiError]. The limits are [MaxMultiOps] and
// [MaxMultiBytes].
func (s *Session) Multi(ctx context.Context, ops ...Op) ([]OpResult, error) {
	done, err := s.checkedMulti(ctx, ops)
	return done.results(), err
}

// Commit is [Session.Multi] for a caller that needs no results, only the zxid of the multi or of a later write. With
// many operations it takes much less memory.
func (s *Session) Commit(ctx context.Context, ops ...Op) (zxid int64, err error) {
	done, err := s.checkedMulti(ctx, ops)
	return done.answer.Zxid, err
}

func (s *Session) checkedMulti(ctx context.Context, ops []Op) (committed, error) {
	if err := checkMulti(ops); err != nil {
		return committed{}, fmt.Errorf("multi: %w", err)
	}
	return s.multi(ctx, ops)
}

// committed is a multi that was carried out. The zero value stands for one that has failed.
type committed struct {
	s      *Session
	answer zkconn.Answer
	ops    int
	fences int // how many of the first are not the caller's
}

// results returns those of the caller's operations.
func (c committed) results() []OpResult {
	if c.s == nil {
		return nil
	}
	answers, _ := c.answer.Results(c.ops) // multi has checked them
	results := make([]OpResult, c.ops-c.fences)
	for i, a := range answers[c.fences:] {
		results[i].Stat, results[i].Zxid = statOf(a.Stat), c.answer.Zxid
		if a.Path != "" {
			results[i].Path = c.s.rel(a.Path)
		}
	}
	return results
}

// fencedMulti is multi of ops with a fence before them: a check that fails when the
// caller is no longer master, or no longer holds its lock. Then fenced is true. The
// Index of a MultiError counts ops.
func (s *Session) fencedMulti(ctx context.Context, fence Op, ops []Op) (done committed, fenced bool, err error) {
	done, err = s.multi(ctx, append([]Op{fence}, ops...))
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
func (s *Session) multi(ctx context.Context, ops []Op) (committed, error) {
	call, size := zkconn.NewCall(1), 2*opOverhead // with what is around the operations
	for _, op := range ops {
		size += op.Size()
	}
	call.Grow(size)
	var refused error
	call.Multi(func() {
		for i, op := range ops {
			if err := op.addTo(call, s); err != nil && refused == nil {
				refused = &MultiError{Index: i, Op: op, Err: err}
			}
		}
	})
	if refused != nil {
		return committed{}, fmt.Errorf("multi: %w", refused)
	}
	answer, err := s.write(ctx, call)
	if err != nil {
		return committed{}, fmt.Errorf("multi of %d: %w", len(ops), err)
	}
	if answer.AllDone(len(ops)) {
		return committed{s: s, answer: answer, ops: len(ops)}, nil
	}
	answers, _ := answer.Results(len(ops))
	if at := failedOp(answers); at >= 0 && at < len(ops) {
		_, err := translate(codeError(answers[at].Code))
		return committed{}, fmt.Errorf("multi: %w", &MultiError{Index: at, Op: ops[at], Err: ops[at].denied(s, err)})
	}
	return committed{}, fmt.Errorf("multi of %d: %w", len(ops), errGarbled)
}

// failedOp returns the index of the operation that failed, or -1. The answers for the
// operations after it, and with some servers for those before it, only say that they
// were not executed.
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
