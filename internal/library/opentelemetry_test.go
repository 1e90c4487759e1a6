package library_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// A spanLog describes each span in a line. The SDK is no dependency of this module; internal/testing/abilities uses it.
// The embedded interfaces are nil, because the API version in go.mod has no package noop.
type spanLog struct {
	trace.TracerProvider
	lines chan string
}

type loggingTracer struct {
	trace.Tracer
	lines chan string
}

type loggedSpan struct {
	trace.Span
	line  string
	lines chan string
}

func (l spanLog) Tracer(string, ...trace.TracerOption) trace.Tracer {
	return loggingTracer{lines: l.lines}
}

func (l loggingTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	cfg := trace.NewSpanStartConfig(options...)
	attributes := attribute.NewSet(cfg.Attributes()...)
	queue, _ := attributes.Value("messaging.destination.name")
	line := fmt.Sprintf("%s in %s, parent %d", name, queue.AsString(), trace.SpanContextFromContext(ctx).SpanID()[0])
	if attributes.HasValue("mw.index") {
		line += ", element"
	}
	return ctx, &loggedSpan{line: line, lines: l.lines}
}

func (s *loggedSpan) SetAttributes(...attribute.KeyValue)          {}
func (s *loggedSpan) SetStatus(_ codes.Code, text string)          { s.line += ", " + text }
func (s *loggedSpan) AddEvent(name string, _ ...trace.EventOption) { s.line += ", " + name }
func (s *loggedSpan) End(...trace.SpanEndOption)                   { s.lines <- s.line }

func inSpan(ctx context.Context, id byte) context.Context {
	cfg := trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{id}, TraceFlags: trace.FlagsSampled}
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(cfg))
}

func TestEachAttemptHasASpan(t *testing.T) {
	inBubble(t, func(b bubble) {
		outcomes := []error{nil, mw.Snooze(time.Hour), errors.New("broken"), (*fs.PathError)(nil)}
		mux := countMux(func(_ context.Context, i int) (int, error) { return 0, outcomes[i] })
		spans := spanLog{lines: make(chan string, 1)}
		mux.Use(mwotel.Middleware(spans))
		b.client.BeforeSubmit(mwotel.Inject)
		b.runWorker(inSpan(b.ctx, 9), mw.WorkerConfig{Mux: mux})

		var got []string
		record := func(_ any, err error) {
			orPanic(0, err)
			got = append(got, <-spans.lines)
		}
		request := inSpan(b.ctx, 1)
		record(count.Submit(b.ctx, b.client, 0, mw.Queue("mail")))
		record(count.SubmitArray(request, b.client, []int{0}))
		record(count.Submit(request, b.client, 1))
		record(count.Submit(request, b.client, 2))
		record(count.Submit(request, b.client, 3))
		orPanic(0, b.client.SetSecret(b.ctx, "PASSWORD", "broken"))
		record(count.Submit(request, b.client, 2, mw.Secret("PASSWORD")))
		record(nil, count.Schedule(request, b.client, "often", mw.Cron("@every 1m", time.UTC), 0))
		want := []string{
			"process count in mail, parent 0",
			"process count in default, parent 1, element",
			"process count in default, parent 1",
			"process count in default, parent 1, *errors.errorString, exception",
			"process count in default, parent 1, *fs.PathError, exception",
			"process count in default, parent 1, *errors.errorString",
			"process count in default, parent 0",
		}
		if diff := cmp.Diff(want, got); diff != "" {
			b.Error(diff)
		}
	})
}

func TestOnlyATimeoutMakesAStoppedAttemptAnError(t *testing.T) {
	inBubble(t, func(b bubble) {
		started := make(chan struct{}, 1)
		mux := countMux(func(ctx context.Context, _ int) (int, error) {
			started <- struct{}{}
			<-ctx.Done()
			return 0, fmt.Errorf("query: %w", ctx.Err())
		})
		spans := spanLog{lines: make(chan string, 1)}
		mux.Use(func(ctx context.Context, _ mw.Info, next mw.Next) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute) // the application's own timeout
			defer cancel()
			return next(ctx)
		})
		mux.Use(mwotel.Middleware(spans))
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})

		cancelled := orPanic(count.Submit(b.ctx, b.client, 0))
		<-started
		orPanic(0, cancelled.Cancel(b.ctx))
		got := []string{<-spans.lines}
		for _, timeout := range []time.Duration{time.Second, time.Hour} {
			orPanic(count.Submit(b.ctx, b.client, 0, mw.Timeout(timeout)))
			<-started
			got = append(got, <-spans.lines)
		}
		const failed = "process count in default, parent 0, *fmt.wrapError, exception"
		want := []string{"process count in default, parent 0", failed, failed}
		if diff := cmp.Diff(want, got); diff != "" {
			b.Error(diff)
		}
	})
}
