// Package mwotel traces tasks with OpenTelemetry.
//
//	client.BeforeSubmit(mwotel.Inject) // in every program that submits tasks
//	mux.Use(mwotel.Middleware(nil))    // in every worker
//
// Both use the global propagator, or W3C Trace Context and Baggage if the program has set none. The trace also continues
// in Python, in TypeScript and in commands; see docs/operations/monitoring.md.
package mwotel

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/records"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Inject is an [mw.SubmitHook] that stores the context's span and baggage in the task's labels. It returns nil.
func Inject(ctx context.Context, s mw.PendingSubmit) error {
	propagator().Inject(ctx, carrier(s.Labels))
	return nil
}

// Middleware records a span for each attempt, as a child of the span that was current at the submit. If the provider is
// nil, it uses the global provider, which can be set later. The span of an array's element has its number in mw.index.
func Middleware(provider trace.TracerProvider) mw.Middleware {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	tracer := provider.Tracer("github.com/mwqueue/mw/mwotel")
	return func(ctx context.Context, info mw.Info, next mw.Next) error {
		a := library.AttemptFrom(ctx)
		if a == nil {
			return next(ctx)
		}
		// The context inherits from the worker's context, whose span is unrelated to the task.
		ctx = baggage.ContextWithoutBaggage(trace.ContextWithSpanContext(ctx, trace.SpanContext{}))
		ctx, span := tracer.Start(propagator().Extract(ctx, carrier(a.Labels)), "process "+info.Kind,
			trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attributes(a)...))
		defer span.End()
		err := next(ctx)
		if isFailure(ctx, err) {
			recordFailure(span, err, len(a.Secrets) > 0)
		}
		return err
	}
}

func attributes(a *library.Attempt) []attribute.KeyValue {
	id, element, _ := strings.Cut(a.Info.ID, ".")
	all := []attribute.KeyValue{
		attribute.String("messaging.system", "mw"),
		attribute.String("messaging.operation.name", "process"),
		attribute.String("messaging.operation.type", "process"),
		attribute.String("messaging.destination.name", a.Queue),
		attribute.String("messaging.message.id", id),
		attribute.String("mw.handler", a.Info.Kind),
		attribute.Int("mw.attempt", a.Info.Attempt),
	}
	if index, err := strconv.Atoi(element); err == nil {
		all = append(all, attribute.Int("mw.index", index))
	}
	return all
}

// isFailure reports whether a handler's error is a failure, as opposed to a pause, an interruption or a cancellation.
func isFailure(ctx context.Context, err error) (failed bool) {
	defer func() { // The methods of a nil pointer may panic, which must not replace the handler's error.
		if recover() != nil {
			failed = true
		}
	}()
	switch context.Cause(ctx) {
	case mw.ErrCancelled, mw.ErrStopping, mw.ErrLost:
		return false // The worker records this cause instead of the handler's error.
	}
	return err != nil && !errors.Is(err, mw.ErrSnoozed) && !errors.Is(err, mw.ErrCancelled)
}

func recordFailure(span trace.Span, err error, hasSecrets bool) {
	kind := fmt.Sprintf("%T", err)
	span.SetAttributes(attribute.String("error.type", kind))
	span.SetStatus(codes.Error, kind)
	if !hasSecrets { // The error's text could contain a secret. Unlike RecordError, Sprint survives a panic in Error.
		span.AddEvent("exception", trace.WithAttributes(
			attribute.String("exception.type", kind), attribute.String("exception.message", fmt.Sprint(err))))
	}
}

// w3c is the default of the SDKs for Python and Node.js. Go's default propagates nothing.
var w3c = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})

func propagator() propagation.TextMapPropagator {
	if global := otel.GetTextMapPropagator(); len(global.Fields()) > 0 {
		return global
	}
	return w3c
}

// A carrier stores the headers of a trace in a task's labels.
type carrier map[string]string

func (c carrier) Get(header string) string { return c[records.TracePrefix+header] }

func (c carrier) Set(header, value string) { c[records.TracePrefix+header] = value }

func (c carrier) Keys() (headers []string) {
	for name := range c {
		if header, isTrace := strings.CutPrefix(name, records.TracePrefix); isTrace {
			headers = append(headers, header)
		}
	}
	return headers
}
