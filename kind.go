package mw

import (
	"context"
	"fmt"
	"reflect"
	"strconv"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Kind is a type of task, with arguments of type A and a result of type R. Programs that submit
// tasks and workers that run them share the same definition.
type Kind[A, R any] struct {
	name string
	settings
	types library.ArgumentTypes
	err   error // set if the definition is invalid; every use of the kind returns it
}

// Define returns a kind of task. The name routes tasks to their handler, and the mw command
// displays it. The options are the defaults for every task of the kind.
//
// If the name or an option is invalid, the error is returned when a task is submitted or a worker
// is run.
func Define[A, R any](name string, options ...Option) *Kind[A, R] {
	k := &Kind[A, R]{name: name, settings: settings{codec: library.JSONCodec{}}}
	k.types = library.ArgumentTypes{name: reflect.TypeFor[A]()}
	err := k.apply(options)
	k.spec.Handler, k.spec.Name = name, name
	if err == nil {
		defaults := k.spec
		defaults.OrderContinue = false // The order key usually comes with each submit.
		err = defaults.Validate()
	}
	if err != nil {
		k.err = fmt.Errorf("mw: define %q: %w", name, err)
	}
	return k
}

// Name returns the name that the kind was defined with.
func (k *Kind[A, R]) Name() string { return k.name }

// Handle registers the handle function in mux as the handler for tasks of this kind. The package
// documentation describes the effect of the errors that a handler returns.
func (k *Kind[A, R]) Handle(mux *Mux, handle func(ctx context.Context, args A) (R, error)) {
	err := k.err
	if handle == nil {
		err = fmt.Errorf("mw: the handler of %s is nil", k.name)
	}
	mux.add(k.name, k.isDurable, err, func(ctx context.Context, a *library.Attempt) error {
		a.EnterHandler()
		var args A
		if err := library.DecodeArgs(k.codec, a.Payload, &args); err != nil {
			return Permanent(err)
		}
		result, err := handle(ctx, args)
		if err != nil {
			return err
		}
		if a.Result, err = library.EncodeResult(k.codec, result, a.MaxResult); err != nil {
			return Permanent(err)
		}
		return nil
	})
}

// None is the result type for tasks that have no result, as in Define[Mail, mw.None]("mail"). See
// [Kind.Do].
type None struct{}

// Do is like [Kind.Handle], for a function that returns no result.
func (k *Kind[A, R]) Do(mux *Mux, do func(ctx context.Context, args A) error) {
	if do == nil {
		k.Handle(mux, nil)
		return
	}
	k.Handle(mux, func(ctx context.Context, args A) (none R, err error) { return none, do(ctx, args) })
}

// Submit enqueues a task and returns when it is stored durably. Submit retries until ctx is done,
// and its retries never create a duplicate. The error wraps [ErrUnknown] if ctx ended while the
// outcome was still unknown.
//
// If ctx belongs to a [Durable] function, a later attempt gets the same task instead of a duplicate. So does a later
// attempt of any other handler, unless that handler or the task has failed; see [WithoutReuse].
func (k *Kind[A, R]) Submit(ctx context.Context, c *Client, args A, options ...Option) (*Task[A, R], error) {
	var joins bool
	var name string
	spec, err := k.specOf(args, options, settings{joins: &joins, callName: &name})
	if err != nil {
		return nil, err
	}
	ctx = library.WithCallName(ctx, name)
	ref, err := c.conn.SubmitOne(ctx, spec, submit.Elements{}, k.types, library.CreateTask(joins))
	if err != nil {
		return nil, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	return &Task[A, R]{kind: k, c: c, ref: ref, fromID: joins && ref.Joined}, nil
}

// SubmitMany submits one task for each element of args, in batches of about 100 per transaction. It
// returns the tasks in the order of args. After an error, the entries are nil for tasks that were
// not created or whose outcome is unknown.
//
// With the [Key] option, each task's key is that key plus the task's index: "import-7/0",
// "import-7/1" and so on. This makes the whole call safe to repeat.
func (k *Kind[A, R]) SubmitMany(ctx context.Context, c *Client, args []A, options ...Option) ([]*Task[A, R], error) {
	specs := make([]task.Spec, len(args))
	var joins bool
	var name string
	for i, a := range args {
		var err error
		if specs[i], err = k.specOf(a, options, settings{joins: &joins, callName: &name}); err != nil {
			return make([]*Task[A, R], len(args)), err
		}
		if specs[i].Key != "" {
			specs[i].Key += "/" + strconv.Itoa(i)
		}
	}
	refs, err := c.conn.SubmitMany(library.WithCallName(ctx, name), specs, k.types, joins)
	tasks := make([]*Task[A, R], len(args))
	for i, ref := range refs {
		if ref.ID != "" {
			tasks[i] = &Task[A, R]{kind: k, c: c, ref: ref, fromID: joins && ref.Joined}
		}
	}
	if err != nil {
		err = fmt.Errorf("mw: submit many %s: %w", k.name, err)
	}
	return tasks, err
}

// specOf returns the spec of one task. The caller sets base.schedule if the task is the recurring
// task of a schedule.
func (k *Kind[A, R]) specOf(args A, options []Option, base settings) (task.Spec, error) {
	payload, err := library.EncodeArgs(k.codec, args)
	if err != nil {
		return task.Spec{}, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	base.spec.Payload = payload
	return k.buildSpec(base, options)
}

// buildSpec returns a task's spec. It starts from the base settings, which hold the payload or the
// array, and applies the kind's options and then the given options.
func (k *Kind[A, R]) buildSpec(base settings, options []Option) (task.Spec, error) {
	if k.err != nil {
		return task.Spec{}, k.err
	}
	one := settings{spec: library.CloneSpec(k.spec), schedule: base.schedule, step: base.step, join: k.join, joins: base.joins}
	one.callName = base.callName
	one.spec.Payload, one.spec.Array = base.spec.Payload, base.spec.Array
	if err := one.apply(options); err != nil {
		return task.Spec{}, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	if err := one.reportJoin(); err != nil {
		return task.Spec{}, fmt.Errorf("mw: submit %s: %w", k.name, err)
	}
	one.spec.Handler, one.spec.Name = k.name, k.name
	return one.spec, nil
}

// Task returns a handle for a previously submitted task. The ID may be "task-0000000042", "42", or "key=K" with
// the task's idempotency [Key]. Each method of the handle looks the key up, so the handle follows a resume.
//
// Task does not contact the server: if the task does not exist or has another kind, the handle's
// methods return errors that wrap [ErrNoTask].
func (k *Kind[A, R]) Task(c *Client, id string) (*Task[A, R], error) {
	parsed, err := library.ParseID(id)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	return &Task[A, R]{kind: k, c: c, ref: c.conn.RefOf(parsed), fromID: true}, nil
}

// MaxResult is the maximum size of an encoded result, in bytes. The limit for an [Array] element is
// 1 KiB. If the cluster has a blob store, both limits are 64 MiB. Store larger results elsewhere and
// return a reference to them.
const MaxResult = task.MaxResult

// A Codec encodes and decodes arguments and results. It must be safe for concurrent use. See
// [Encoding].
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}
