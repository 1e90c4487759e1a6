package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/store/receipts"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// ProblemPrefix starts the type of every problem, which distinguishes it from a proxy's error.
const ProblemPrefix = "urn:mw:problem:"

// A Problem is an error in the format of RFC 9457.
type Problem struct {
	Type   string `json:"type" doc:"\"urn:mw:problem:\" followed by the code."`
	Title  string `json:"title"`  // The code in words.
	Status int    `json:"status"` // The HTTP status code.
	Detail string `json:"detail" doc:"A message for people. Its wording may change."`

	Code   string   `json:"code" doc:"A stable name for the kind of error, such as \"no_task\"."`
	Causes []string `json:"causes,omitempty" doc:"More general codes that also apply."`

	Task     task.ID `json:"task,omitempty" doc:"The task that holds the idempotency key, is still running, or is the retry."`
	Of       task.ID `json:"of,omitempty" doc:"The task that was already retried."`
	Key      string  `json:"key,omitempty" doc:"The idempotency key."`
	Schedule string  `json:"schedule,omitempty" doc:"The schedule whose task is still running."`

	Full        *submit.FullError `json:"full,omitempty" doc:"The limit on waiting tasks that was reached."`
	Partial     *Partial          `json:"partial,omitempty"`     // Set if a part of the output is lost.
	Unreachable *Unreachable      `json:"unreachable,omitempty"` // Set if a worker did not respond.

	Uploads map[string]task.ID `json:"uploads,omitempty" doc:"The uploads that the mw command must compare with its local files, each with a task that has it."`

	// Created holds the tasks that a failed submit created anyway, in the order of the request. The
	// ID of a task that was not created is empty.
	Created []ops.Ref `json:"created,omitempty"`
}

// Partial describes an output of which a part is lost.
type Partial struct {
	Stream submit.Stream `json:"stream"` // The incomplete stream.
	Got    int64         `json:"got"`    // The number of bytes that were available.
	Total  int64         `json:"total" doc:"Negative if unknown."`
	Reason string        `json:"reason"` // Why the rest is missing.
}

// Unreachable describes a worker to which the master cannot connect.
type Unreachable struct {
	Addr   string `json:"addr"`   // The worker's address.
	Reason string `json:"reason"` // Why the connection failed.
}

// These errors come from the API itself.
var (
	ErrForbidden  = errors.New("permission denied")
	ErrNoRoute    = errors.New("no such route")
	ErrNoFile     = errors.New("no such file")
	ErrMethod     = errors.New("method not allowed")
	ErrTooMany    = errors.New("limit reached")
	ErrOverloaded = errors.New("the master is overloaded; try again later") // The request had no effect.

	ErrUnsuccessful = errors.New("the task did not succeed")
	ErrNotReady     = errors.New("the master is not ready; try again later") // The request had no effect.
	ErrInternal     = errors.New("internal error")
)

// sentinels assigns a code and a status to each sentinel error. The first matching row determines
// the status, so specific errors come before general errors.
var sentinels = []struct {
	code   string
	status int
	err    error
}{
	{"unauthenticated", http.StatusUnauthorized, auth.ErrUnauthenticated},
	{"sign_in_expired", http.StatusUnauthorized, auth.ErrSignInExpired},
	{"forbidden", http.StatusForbidden, ErrForbidden},
	{"no_route", http.StatusNotFound, ErrNoRoute},
	{"method_not_allowed", http.StatusMethodNotAllowed, ErrMethod},
	{"bad_range", http.StatusRequestedRangeNotSatisfiable, blob.ErrRange},
	{"precondition_failed", http.StatusPreconditionFailed, blob.ErrPrecondition},
	{"content_changed", http.StatusBadGateway, blob.ErrChanged},
	{"too_large", http.StatusRequestEntityTooLarge, coordinator.ErrTooLarge},
	{"full", http.StatusTooManyRequests, submit.ErrFull},
	{"stream_full", http.StatusTooManyRequests, stream.ErrFull},
	{"overloaded", http.StatusServiceUnavailable, ErrOverloaded},
	{"not_ready", http.StatusServiceUnavailable, ErrNotReady},
	{"internal", http.StatusInternalServerError, ErrInternal},

	{"unknown_outcome", http.StatusServiceUnavailable, coordinator.ErrUnknownOutcome},
	{"unconfirmed", http.StatusServiceUnavailable, ops.ErrUnconfirmed},

	{"lease_expired", http.StatusGone, ErrLeaseExpired},
	{"gone", http.StatusGone, submit.ErrGone},
	{"elements_gone", http.StatusGone, ops.ErrElementsGone},
	{"no_task", http.StatusNotFound, submit.ErrNoTask},
	{"no_attempt", http.StatusNotFound, submit.ErrNoAttempt},
	{"no_elements", http.StatusNotFound, ops.ErrNoElements},
	{"no_files", http.StatusNotFound, submit.ErrNoFiles},
	{"no_file", http.StatusNotFound, ErrNoFile},
	{"no_secret", http.StatusNotFound, submit.ErrNoSecret},
	{"no_delivery", http.StatusNotFound, webhooks.ErrNoDelivery},
	{"no_limit", http.StatusNotFound, submit.ErrNoLimit},
	{"no_progress", http.StatusNotFound, submit.ErrNoProgress},
	{"no_schedule", http.StatusNotFound, submit.ErrNoSchedule},
	{"no_token", http.StatusNotFound, auth.ErrNoToken},
	{"no_value", http.StatusNotFound, journal.ErrNoValue},
	{"no_worker", http.StatusNotFound, submit.ErrNoWorker},

	{"too_many", http.StatusConflict, ErrTooMany},
	{"key_used", http.StatusConflict, submit.ErrKeyUsed},
	{"unresolved", http.StatusConflict, receipts.ErrUnresolved},
	{"host_not_allowed", http.StatusConflict, records.ErrHostNotAllowed},
	{"token_exists", http.StatusConflict, auth.ErrTokenExists},
	{"not_replaceable", http.StatusConflict, auth.ErrNotReplaceable},
	{"has_dependents", http.StatusConflict, submit.ErrHasDependents},
	{"gate", http.StatusConflict, submit.ErrGate},
	{"finished", http.StatusConflict, submit.ErrFinal},
	{"running", http.StatusConflict, submit.ErrRunning},
	{"is_workflow", http.StatusConflict, submit.ErrWorkflow},
	{"started", http.StatusConflict, submit.ErrStarted},
	{"not_finished", http.StatusConflict, submit.ErrNotEnded},
	{"unsuccessful", http.StatusConflict, ErrUnsuccessful},
	{"not_an_array", http.StatusConflict, submit.ErrNoArray},
	{"not_a_workflow", http.StatusConflict, submit.ErrNoWorkflow},
	{"succeeded", http.StatusConflict, submit.ErrSucceeded},
	{"not_started", http.StatusConflict, submit.ErrNotStarted},
	{"not_running", http.StatusConflict, records.ErrNotRunning},
	{"signal_refused", http.StatusConflict, records.ErrSignalRefused},
	{"stale_attempt", http.StatusConflict, journal.ErrStale},
	{"not_suspended", http.StatusConflict, journal.ErrNotSuspended},
	{"journal_refused", http.StatusUnprocessableEntity, journal.ErrRefused},
	{"would_skip", http.StatusConflict, ops.ErrWouldSkip},
	{"definition_changed", http.StatusConflict, submit.ErrDefinitionChanged},
	{"cleaned_work", http.StatusConflict, submit.ErrCleanedWork},
	{"not_retryable", http.StatusConflict, submit.ErrNotAgain},
	{"unsupported", http.StatusConflict, submit.ErrNotUnderstood},
	{"no_records", http.StatusBadGateway, submit.ErrNoRecords},

	{"sign_in_refused", http.StatusForbidden, sso.ErrRefused},
	{"provider_unavailable", http.StatusBadGateway, sso.ErrProvider},

	{"no_store", http.StatusConflict, blobstore.ErrNoStore},
	{"store_refused", http.StatusConflict, blobstore.ErrRefused},
	{"collection_suspended", http.StatusConflict, blobstore.ErrSuspended},
	{"over_budget", http.StatusInsufficientStorage, blobstore.ErrOverBudget},
	{"no_blob", http.StatusNotFound, blob.ErrNotFound},
	{"hash_mismatch", http.StatusUnprocessableEntity, blob.ErrMismatch},
	{"store_unavailable", http.StatusBadGateway, blob.ErrUnavailable},
	{"store_full", http.StatusInsufficientStorage, blob.ErrFull},
	{"store_denied", http.StatusBadGateway, blob.ErrDenied},
	{"files_conflict", http.StatusConflict, submit.ErrFilesConflict},
	{"files_incomplete", http.StatusBadGateway, submit.ErrFilesIncomplete},

	{"no_queue", http.StatusServiceUnavailable, submit.ErrNoQueue},
	{"unavailable", http.StatusServiceUnavailable, coordinator.ErrNoServer},
}

// These are the codes of errors that have their own type.
const (
	codeInvalid     = "invalid"
	codeRetried     = "already_retried"
	codeRunning     = "still_running"
	codePartial     = "partial_output"
	codeUnreachable = "worker_unreachable"
	codeUncompared  = "uncompared_uploads"
	codeRejected    = "rejected" // any other refusal; the detail explains it
)

// NewProblem describes err. It returns nil if err is nil.
func NewProblem(err error) *Problem {
	if err == nil {
		return nil
	}
	if p, ok := errors.AsType[*Problem](err); ok {
		whole := *p
		whole.Detail = err.Error()
		return &whole
	}
	p := &Problem{Detail: withoutPackageNames(err.Error())}
	p.addTyped(err)
	for _, row := range sentinels {
		if errors.Is(err, row.err) {
			p.add(row.code, row.status)
		}
	}
	switch {
	case p.Code != "":
	case isTransient(err):
		p.add("unavailable", http.StatusServiceUnavailable)
	case errors.Is(err, coordinator.ErrNoAuth): // The master's own access file is at fault.
		p.add("internal", http.StatusInternalServerError)
	default:
		p.add(codeRejected, http.StatusUnprocessableEntity)
	}
	return p
}

func isTransient(err error) bool {
	return slices.ContainsFunc([]error{
		coordinator.ErrSessionLost, coordinator.ErrTryLater, coordinator.ErrClosed, context.DeadlineExceeded, context.Canceled,
	}, func(target error) bool { return errors.Is(err, target) })
}

// withoutPackageNames removes prefixes such as "submit: ", which mean nothing to API users.
func withoutPackageNames(text string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(text, ": "), func(part string) bool {
		return part == "submit" || part == "coordinator" || part == "task"
	}), ": ")
}

// add records a code that applies to the problem. The first code determines the status.
func (p *Problem) add(code string, status int) {
	if p.Code != "" {
		p.Causes = append(p.Causes, code)
		return
	}
	p.Type, p.Title, p.Status, p.Code = ProblemPrefix+code, strings.ReplaceAll(code, "_", " "), status, code
}

// addTyped records the fields of typed errors. [Problem.described] is its inverse.
func (p *Problem) addTyped(err error) {
	if _, ok := errors.AsType[ops.InvalidError](err); ok {
		p.add(codeInvalid, http.StatusBadRequest)
	}
	if e, ok := errors.AsType[*submit.KeyUsedError](err); ok {
		p.Key, p.Task = e.Key, e.Task
	}
	p.Full, _ = errors.AsType[*submit.FullError](err)
	if e, ok := errors.AsType[*ops.RetriedError](err); ok {
		p.Of, p.Task = e.ID, e.As
		p.add(codeRetried, http.StatusConflict)
	}
	if e, ok := errors.AsType[*submit.RunningError](err); ok {
		p.Schedule, p.Task = e.Schedule, e.Task
		p.add(codeRunning, http.StatusConflict)
	}
	if e, ok := errors.AsType[*submit.UncomparedError](err); ok {
		p.Uploads = e.Uploads
		p.add(codeUncompared, http.StatusConflict)
	}
	if e, ok := errors.AsType[*submit.PartialError](err); ok {
		p.Partial = &Partial{e.Stream, e.Got, e.Total, e.Err.Error()}
		p.add(codePartial, http.StatusBadGateway)
	}
	if e, ok := errors.AsType[*submit.UnreachableError](err); ok {
		p.Unreachable = &Unreachable{e.Addr, e.Err.Error()}
		p.add(codeUnreachable, http.StatusBadGateway)
	}
}

func (p *Problem) Error() string { return p.Detail }

// Err returns p as an error, or nil if p is nil.
func (p *Problem) Err() error {
	if p == nil {
		return nil
	}
	return p
}

// Has reports whether a code applies to the problem.
func (p *Problem) Has(code string) bool { return p.Code == code || slices.Contains(p.Causes, code) }

// Is makes [errors.Is] give a client the same answer as on the server.
func (p *Problem) Is(target error) bool { return errors.Is(errors.Join(p.described()...), target) }

// As does the same for [errors.As].
func (p *Problem) As(target any) bool { return errors.As(errors.Join(p.described()...), target) }

// described returns the errors that the problem describes.
func (p *Problem) described() (errs []error) {
	for _, row := range sentinels {
		if p.Has(row.code) {
			errs = append(errs, row.err)
		}
	}
	if p.Has(codeInvalid) {
		errs = append(errs, ops.InvalidError(p.Detail))
	}
	if p.Has("key_used") && p.Task != "" {
		errs = append(errs, &submit.KeyUsedError{Key: p.Key, Task: p.Task})
	}
	if p.Full != nil {
		errs = append(errs, p.Full)
	}
	if p.Has(codeRetried) {
		errs = append(errs, &ops.RetriedError{ID: p.Of, As: p.Task})
	}
	if p.Has(codeRunning) {
		errs = append(errs, &submit.RunningError{Schedule: p.Schedule, Task: p.Task})
	}
	if p.Has(codeUncompared) {
		errs = append(errs, &submit.UncomparedError{Uploads: p.Uploads})
	}
	if e := p.Partial; e != nil {
		errs = append(errs, &submit.PartialError{Stream: e.Stream, Got: e.Got, Total: e.Total, Err: errors.New(e.Reason)})
	}
	if e := p.Unreachable; e != nil {
		errs = append(errs, &submit.UnreachableError{Addr: e.Addr, Err: errors.New(e.Reason)})
	}
	return errs
}
