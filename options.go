package mw

import (
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// An Option configures how tasks run. Options passed to [Define] apply to every task of the kind.
// Options passed to [Kind.Submit] apply to one task and override the kind's options.
type Option struct{ set func(*settings) error }

// settings holds the values that options modify.
type settings struct {
	spec     task.Spec
	codec    Codec             // the kind's codec; nil in the settings of a single task
	schedule *scheduleSettings // the schedule that submits the task, or nil
	step     *workflowStep     // the step that the task belongs to, or nil
	join     bool              // the [Join] option is set

	// joins receives the join field if the caller implements that option, and is nil otherwise.
	joins *bool

	// callName receives the [CallName] option in a submit, and is nil otherwise.
	callName *string

	isDurable bool // see [Durable]
}

func (s *settings) apply(options []Option) error {
	for _, o := range options {
		if o.set == nil {
			return errors.New("the zero Option is not valid")
		}
		if err := o.set(s); err != nil {
			return err
		}
	}
	return nil
}

// Queue selects the named queue. Queues share the workers in proportion to their weights. Default:
// "default".
func Queue(name string) Option { return Spec(func(s *task.Spec) { s.Queue = name }) }

// Priority sets the priority, from -100 to 100. Tasks with a higher priority start first. To
// prevent starvation, a waiting task gains one priority level per day. Default: 0.
func Priority(level int) Option { return Spec(func(s *task.Spec) { s.Priority = level }) }

// Timeout limits the duration of each attempt. After d, the handler's context is cancelled with
// [ErrTimedOut] and the attempt fails. Default: no limit.
func Timeout(d time.Duration) Option {
	return Spec(func(s *task.Spec) { s.Timeout = task.Duration(d) })
}

// Expire limits the task's total lifetime, counted from its earliest start time. After d, the task
// ends as [Expired], whether it is running or waiting. Default: no limit.
func Expire(d time.Duration) Option { return Spec(func(s *task.Spec) { s.Expire = task.Duration(d) }) }

// Backoff configures the exponential backoff between retries. The delay starts at First and doubles
// after each failure, up to Max. Random jitter shortens each delay by up to 25%. Defaults: First is
// 1 second, and Max is 10 minutes.
type Backoff struct{ First, Max time.Duration }

// Retry sets how many times a task is retried after a failure or a timeout. Default: no retries.
//
// A worker's crash or shutdown does not count as a failure: the task runs again even without
// retries.
func Retry(times int, b Backoff) Option {
	return Spec(func(s *task.Spec) {
		s.Retries, s.Backoff = times, task.Backoff{First: task.Duration(b.First), Most: task.Duration(b.Max)}
	})
}

// AtMostOnce prevents a task from running again once it may have started. If its worker crashes or
// shuts down, the task ends as [Lost].
func AtMostOnce() Option { return Spec(func(s *task.Spec) { s.AtMostOnce = true }) }

// OrderKey makes an owner's tasks with this key run one at a time, in submit order. A task that ends in a
// failure blocks the later tasks until it is resumed or removed; see [OrderContinue].
func OrderKey(key string) Option { return Spec(func(s *task.Spec) { s.OrderKey = key }) }

// OrderContinue lets the later tasks with the same [OrderKey] run even if this task ends in a failure.
func OrderContinue() Option { return Spec(func(s *task.Spec) { s.OrderContinue = true }) }

// At delays the task's start until t.
func At(t time.Time) Option { return Spec(func(s *task.Spec) { s.At, s.Delay = t, 0 }) }

// In delays the task's start until d after it is submitted.
func In(d time.Duration) Option {
	return Spec(func(s *task.Spec) { s.At, s.Delay = time.Time{}, task.Duration(d) })
}

// Key sets an idempotency key. Submitting again with the same key returns the existing task, for as
// long as that task is in the queue or its history, and for at least 24 hours after it has finished. A
// program can therefore safely repeat a submit whose outcome is unknown.
//
// The repeated submit must have the same arguments and options; otherwise its error wraps
// [ErrKeyUsed]. All kinds share one key space. If the cluster has no room for another key, the submit fails.
func Key(key string) Option {
	return Spec(func(s *task.Spec) { s.Key, s.Unique, s.Debounce = key, false, nil })
}

// KeyFor reserves a task's [Key] until d after the task has finished, at any task rate, and then releases it. If the
// cluster has no room for the reservation, the submit fails.
func KeyFor(d time.Duration) Option {
	return Option{func(s *settings) error {
		if d <= 0 {
			return errors.New("the KeyFor option needs a positive duration; Unique releases a key immediately")
		}
		s.spec.KeyFor = task.Duration(d)
		return nil
	}}
}

// Unique is like [Key], but the key is released when the task finishes. At most one unfinished task
// has the key at any time. A task has only one key, so the last Key or Unique option wins.
func Unique(key string) Option {
	return Spec(func(s *task.Spec) { s.Key, s.Unique, s.Debounce = key, true, nil })
}

// Join makes a submit with a [Unique] key return the unfinished task that has the key, even if its arguments or
// options differ, as "mw submit --join" does. Without Join, the error then wraps [ErrKeyUsed]. For a workflow, it also
// applies to the unique keys of the steps.
func Join() Option {
	return Option{func(s *settings) error {
		s.join = true
		return nil
	}}
}

// reportJoin checks the [Join] option, and passes it to the caller that has set s.joins.
func (s *settings) reportJoin() error {
	switch {
	case !s.join:
		return nil
	case s.joins == nil:
		return errors.New("the Join option is not valid for a step or a schedule")
	}
	*s.joins = true
	return ops.CheckJoin(s.spec)
}

// CallName identifies a submit in the journal of a [Durable] function. A replay gets the recorded task, batch, array or
// workflow even if its arguments have changed. Submits that share a name fail the task if their arguments change, so put
// a loop's item in the name. Outside a durable function, and inside a [Step], the name has no effect.
func CallName(name string) Option {
	return Option{func(s *settings) error {
		if s.callName == nil {
			return errors.New("the CallName option identifies one submit, so it is not valid for a kind, a step, a schedule or an outbox")
		}
		*s.callName = name
		return journal.CheckName(name)
	}}
}

// Debounce is like [Unique], but the new task replaces a waiting task with the key, which ends as
// [Cancelled]. The task starts after the given delay, and after a running task with the key has finished.
// Repeated submits postpone the start by at most maxDelay in total; 0 means no limit.
func Debounce(key string, delay, maxDelay time.Duration) Option {
	return Spec(func(s *task.Spec) {
		s.Key, s.Unique, s.At, s.Delay = key, true, time.Time{}, task.Duration(delay)
		s.Debounce = &task.Debounce{Replace: true, MaxDelay: task.Duration(maxDelay)}
	})
}

// Successor is like [Unique], but if the task with the key is running, Submit queues one successor behind it.
// The returned task therefore always starts after the submit.
func Successor(key string) Option {
	return Spec(func(s *task.Spec) { s.Key, s.Unique, s.Debounce = key, true, &task.Debounce{} })
}

// Spec modifies the task's [task.Spec] directly. Use it for settings that have no option of their
// own, such as resource requirements and dependencies.
func Spec(change func(*task.Spec)) Option {
	return Option{func(s *settings) error {
		if change == nil {
			return errors.New("the Spec option needs a function")
		}
		change(&s.spec)
		return nil
	}}
}

// Encoding sets the codec for a kind's arguments and results. It is valid only in [Define].
// Default: JSON.
func Encoding(c Codec) Option {
	return Option{func(s *settings) error {
		if s.codec == nil || c == nil {
			return errors.New("the Encoding option needs a codec, and is valid only in Define")
		}
		s.codec = c
		return nil
	}}
}

// Label attaches a label to the task. Filters such as "mw ps --label" match labels, and [Labels] returns
// them. Labels do not affect where a task runs.
func Label(name, value string) Option {
	return Spec(func(s *task.Spec) {
		if s.Labels == nil {
			s.Labels = make(map[string]string)
		}
		s.Labels[name] = value
	})
}

// Webhook makes the active master post the task's final state to a URL, as signed JSON. The submit fails
// unless an administrator has allowed the URL's host with "mw webhook allow".
func Webhook(url string) Option { return Spec(func(s *task.Spec) { s.Webhook = url }) }

// Secret gives the task's handler access to a stored secret; see [SecretValue]. The name consists of
// letters, digits and underscores. The task fails if the secret does not exist, or if its value
// occurs in the task's result or in the result of a step.
func Secret(name string) Option {
	return Spec(func(s *task.Spec) {
		if s.Secrets == nil {
			s.Secrets = make(map[string]string)
		}
		s.Secrets[name] = name
	})
}
