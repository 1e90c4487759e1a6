package library

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/worker"
)

// A Failure is the recorded failure of a call. The type mw.StepError embeds it.
type Failure struct {
	key     journal.Key
	message string
	detail  errorDetail

	hasOnlyText bool // Release 1.2 stores no detail.
}

// FailureOf returns the failure in a journal's entry.
func FailureOf(e journal.Entry) Failure {
	f := Failure{key: e.Key, message: e.Error, hasOnlyText: e.Detail == ""}
	_ = json.Unmarshal([]byte(e.Detail), &f.detail) // An empty detail has no causes.
	return f
}

// A stepError is an error that embeds a [Failure].
type stepError interface {
	error
	failure() Failure
}

//lint:ignore U1000 It makes mw.StepError a stepError, which staticcheck cannot see from this package.
func (e Failure) failure() Failure { return e }

// An errorDetail is the format of [journal.Failure].Detail.
type errorDetail struct {
	Causes    []errorCause `json:"causes,omitempty"`
	Timeout   bool         `json:"timeout,omitempty"`
	Permanent bool         `json:"permanent,omitempty"`

	// AfterCancel is true if the function had cancelled the step's context, for example after another step's failure.
	AfterCancel bool `json:"after_cancel,omitempty"`
}

// An errorCause is one error in the tree of an error.
type errorCause struct {
	Type  string          `json:"type"`
	Text  string          `json:"text"` // a digest
	Value json.RawMessage `json:"value,omitempty"`
}

// These limits keep an errorDetail within [journal.MaxDetail].
const (
	maxCauses      = 32
	maxCauseValues = 8 << 10 // bytes
)

// impliedErrors are matched by the Is methods of other errors, without being in their trees.
var impliedErrors = []error{
	context.DeadlineExceeded, context.Canceled, os.ErrDeadlineExceeded, errors.ErrUnsupported,
	fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrClosed,
	submit.ErrNoTask, submit.ErrFinal, submit.ErrKeyUsed, submit.ErrFull,
}

// Timeout reports whether the original error was a timeout, like the method of [net.Error].
func (e Failure) Timeout() bool { return e.detail.Timeout }

// Is implements [errors.Is].
func (e Failure) Is(target error) bool {
	if e.hasOnlyText { // The target's text must be one of the parts that wrapping or joining has combined.
		parts := func(text string) string { return ": " + strings.ReplaceAll(text, "\n", ": ") + ": " }
		return strings.Contains(parts(e.message), parts(target.Error()))
	}
	wanted := causeOf(target)
	return slices.ContainsFunc(e.detail.Causes, func(c errorCause) bool { return c.Type == wanted.Type && c.Text == wanted.Text })
}

// As implements [errors.As].
func (e Failure) As(target any) bool {
	variable := reflect.ValueOf(target).Elem()
	for _, c := range e.detail.Causes {
		if restored := c.restore(variable.Type()); restored != nil {
			variable.Set(reflect.ValueOf(restored))
			return true
		}
	}
	return false
}

// Unwrap returns a [worker.Permanent] error if the original error was permanent.
func (e Failure) Unwrap() error {
	if !e.detail.Permanent {
		return nil
	}
	return worker.Permanent(errors.New(e.message))
}

// describeFailure returns the stored form of an error. The ctx parameter is the context of the call that has failed.
func describeFailure(ctx context.Context, err error) journal.Failure {
	d := errorDetail{Permanent: retryPolicyOf(err).permanent, AfterCancel: ctx.Err() == context.Canceled}
	var timeout interface{ Timeout() bool }
	d.Timeout = errors.As(err, &timeout) && timeout.Timeout()
	for _, implied := range impliedErrors {
		if errors.Is(err, implied) {
			d.Causes = append(d.Causes, causeOf(implied))
		}
	}
	budget := maxCauseValues
	for unread := []error{err}; len(unread) > 0 && len(d.Causes) < maxCauses; {
		next := unread[0]
		unread = append(unwrapAll(next), unread[1:]...)
		if recorded, ok := next.(stepError); ok {
			d.Causes = append(d.Causes, recorded.failure().detail.Causes...)
			continue
		}
		c := causeOf(next)
		c.Value, _ = json.Marshal(next)
		if len(c.Value) > budget || c.restore(reflect.TypeOf(next)) == nil {
			c.Value = nil
		}
		budget -= len(c.Value)
		d.Causes = append(d.Causes, c)
	}
	detail, _ := json.Marshal(d) // The values are valid JSON.
	return journal.Failure{Failed: true, Error: err.Error(), Detail: string(detail)}
}

func unwrapAll(err error) []error {
	var causes []error
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = slices.Clone(e.Unwrap())
	}
	return slices.DeleteFunc(causes, func(cause error) bool { return cause == nil })
}

func causeOf(err error) errorCause {
	return errorCause{Type: typeName(reflect.TypeOf(err)), Text: journal.Hash(err.Error())[:16]}
}

func typeName(t reflect.Type) string {
	if t.Kind() == reflect.Pointer {
		return "*" + typeName(t.Elem())
	}
	return t.PkgPath() + "." + t.Name()
}

// restore returns the cause as a value of the given type. It returns nil for another type, and if JSON has lost a part
// of the error's text.
func (c errorCause) restore(t reflect.Type) (restored error) {
	if c.Value == nil || c.Type != typeName(t) {
		return nil
	}
	defer func() {
		if recover() != nil { // The Error method needs an unexported field.
			restored = nil
		}
	}()
	value := reflect.New(t)
	if json.Unmarshal(c.Value, value.Interface()) != nil {
		return nil
	}
	if err := value.Elem().Interface().(error); causeOf(err).Text == c.Text {
		return err
	}
	return nil
}
