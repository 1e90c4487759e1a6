// Package oldotel tests mwotel with the oldest OpenTelemetry SDK that mw supports.
//
// Run it with "make test-abilities". Package abilities tests the newest SDK.
package oldotel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	"github.com/mwqueue/mw/mwtest"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// An SDK may not compile with a newer API, whose interfaces have more methods.
func TestMwDoesNotUpgradeTheAPI(t *testing.T) {
	if got, want := otel.Version(), "1.0.0"; got != want {
		t.Errorf("the OpenTelemetry API has version %s, want %s: check the requirements of mw's go.mod", got, want)
	}
}

func TestAttemptsContinueTheTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
		otel.SetTracerProvider(provider)

		greet := mw.Define[mw.None, mw.None]("greet", mw.Retry(1, mw.Backoff{First: time.Second, Max: time.Second}))
		mux := mw.NewMux()
		mux.Use(mwotel.Middleware(nil))
		greet.Do(mux, func(ctx context.Context, _ mw.None) error {
			if tenant := baggage.FromContext(ctx).Member("tenant").Value(); tenant != "acme" {
				t.Errorf("the baggage has the tenant %q, want acme", tenant)
			}
			if mw.FromContext(ctx).Attempt == 1 {
				return errors.New("try again")
			}
			return nil
		})
		q := mwtest.New(t, mux)
		q.Client().BeforeSubmit(mwotel.Inject)

		tenant, err := baggage.Parse("tenant=acme")
		if err != nil {
			t.Fatal(err)
		}
		ctx, request := provider.Tracer("test").Start(baggage.ContextWithBaggage(t.Context(), tenant), "request")
		if _, err := greet.Submit(ctx, q.Client(), mw.None{}); err != nil {
			t.Fatal(err)
		}
		q.Drain()

		var got []string
		for _, span := range recorder.Ended() {
			got = append(got, describe(span))
			if want := request.SpanContext().WithRemote(true); !span.Parent().Equal(want) {
				t.Errorf("%s has the parent %v, want %v", span.Name(), span.Parent(), want)
			}
		}
		want := []string{
			"process greet, consumer, attempt 1, Error, exception",
			"process greet, consumer, attempt 2, Unset",
		}
		if !slices.Equal(got, want) {
			t.Errorf("spans = %q, want %q", got, want)
		}
	})
}

func describe(span sdktrace.ReadOnlySpan) string {
	attributes := attribute.NewSet(span.Attributes()...)
	attempt, _ := attributes.Value("mw.attempt")
	line := fmt.Sprintf("%s, %v, attempt %d, %v", span.Name(), span.SpanKind(), attempt.AsInt64(), span.Status().Code)
	for _, event := range span.Events() {
		line += ", " + event.Name
	}
	return line
}
