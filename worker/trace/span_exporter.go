// Package trace exports attempts as spans to an OpenTelemetry collector. A task is traced if its
// environment has a W3C Trace Context TRACEPARENT with the sampled flag.
// This package is part of mw's implementation, and may change in any release.
//
//	traces, err := trace.New("http://127.0.0.1:4318", log)
//	go traces.Run(ctx)
//	a := traces.Begin(spec.Env["TRACEPARENT"]) // nil if the task is not traced
//	… // pass a.Traceparent() to the command, so that its spans become children
//	a.End(trace.Span{Name: "attempt", Start: began, End: time.Now()})
//
// Spans are sent as OTLP JSON over HTTP. The OpenTelemetry SDK is not used because it would add
// several MB to every program that embeds a worker.
package trace

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

const (
	maxWaiting    = 10_000           // queued spans; further spans are dropped
	maxBatch      = 500              // spans per request
	flushInterval = time.Second      // time between partial batches
	maxBackoff    = 30 * time.Second // longest delay between retries, unless the collector asks for more
	maxRetryTime  = 5 * time.Minute  // time after which a batch is dropped
	logInterval   = time.Minute      // minimum time between warnings about dropped spans
)

// Exporter sends spans to a collector. A nil Exporter disables tracing.
type Exporter struct {
	collector *collector
	service   string
	log       zerolog.Logger
	spans     chan span    // carries finished spans to Exporter.Run
	overflow  atomic.Int64 // spans that did not fit in the queue and are not yet logged

	// The fields below are owned by Run.
	failing bool      // the last request failed
	dropped int       // spans of failed requests that are not yet logged
	cause   error     // why the last of those requests failed
	logged  time.Time // time of the last warning about dropped spans
}

// CheckAddress validates the URL of a collector. The error contains no credentials.
func CheckAddress(address string) error {
	u, err := url.Parse(address)
	if err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
		return nil
	}
	shown := strconv.Quote(address)
	if strings.ContainsAny(address, "@?") {
		shown = "the address"
	}
	return fmt.Errorf("%s is not a URL such as http://127.0.0.1:4318", shown)
}

// New returns an exporter for the collector at address. It reads OTEL_SERVICE_NAME, and the
// OTEL_EXPORTER_OTLP_* variables for headers, compression, the timeout and certificates.
func New(address string, log zerolog.Logger) (*Exporter, error) {
	return newExporter(address, log, os.Getenv)
}

func newExporter(address string, log zerolog.Logger, getenv func(string) string) (*Exporter, error) {
	if err := CheckAddress(address); err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	c, err := newCollector(address, getenv)
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	return &Exporter{collector: c, service: cmp.Or(getenv("OTEL_SERVICE_NAME"), "mw"), log: log, spans: make(chan span, maxWaiting)}, nil
}

// Attempt is a traced attempt. Its methods Waited and End do nothing if the receiver is nil.
type Attempt struct {
	exporter          *Exporter
	trace, parent, id string
	flags             uint64
}

// These are the flags that W3C Trace Context defines. Other flags must not be propagated.
const (
	flagSampled = 1
	flagRandom  = 2 // the trace ID is random
)

var traceparentFields = lazyregexp.New(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$`)

// Begin starts tracing an attempt. It returns nil if traceparent is invalid or not sampled.
func (e *Exporter) Begin(traceparent string) *Attempt {
	if e == nil {
		return nil
	}
	found := traceparentFields().FindStringSubmatch(strings.Trim(traceparent, " \t"))
	if found == nil {
		return nil
	}
	version, trace, parent, more := found[1], found[2], found[3], found[5]
	flags, _ := strconv.ParseUint(found[4], 16, 8)
	if version == "ff" || version == "00" && more != "" || isZero(trace) || isZero(parent) || flags&flagSampled == 0 {
		return nil
	}
	return &Attempt{exporter: e, trace: trace, parent: parent, id: newID(), flags: flags & (flagSampled | flagRandom)}
}

func isZero(id string) bool { return strings.Trim(id, "0") == "" }

func newID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// Traceparent returns the TRACEPARENT value that makes the command's spans children of the
// attempt's span.
func (a *Attempt) Traceparent() string { return fmt.Sprintf("00-%s-%s-%02x", a.trace, a.id, a.flags) }

// Span is one phase in the life of a task.
type Span struct {
	Name       string
	Start, End time.Time
	Attributes [][2]string
	Failed     string // the error message; empty on success
}

// Waited records a span for the time that the task waited before this attempt. The span is a
// sibling of the attempt's span.
func (a *Attempt) Waited(s Span) {
	if a != nil {
		a.send(s, newID())
	}
}

// End records the attempt's own span.
func (a *Attempt) End(s Span) {
	if a != nil {
		a.send(s, a.id)
	}
}

func (a *Attempt) send(s Span, id string) {
	select {
	case a.exporter.spans <- newSpan(a, s, id):
	default: // the queue is full; never block a task on the collector
		a.exporter.overflow.Add(1)
	}
}

// Run exports spans until ctx is done. It then flushes the remaining spans, unless the collector is
// failing.
func (e *Exporter) Run(ctx context.Context) {
	tick := time.NewTicker(flushInterval)
	defer tick.Stop()
	defer e.collector.client.CloseIdleConnections()
	var batch []span
	for {
		last := false
		select {
		case s := <-e.spans:
			if batch = append(batch, s); len(batch) < maxBatch {
				continue
			}
		case <-tick.C:
		case <-ctx.Done():
			for len(e.spans) > 0 && len(batch) < maxBatch {
				batch = append(batch, <-e.spans)
			}
			last = len(e.spans) == 0
		}
		if len(batch) > 0 {
			if err := e.export(ctx, batch); err != nil {
				e.dropped, e.cause = e.dropped+len(batch), err
			}
			batch = nil
		}
		if last || e.failing && ctx.Err() != nil {
			e.dropped += len(e.spans)
			e.logDropped()
			return
		}
		if time.Since(e.logged) >= logInterval {
			e.logDropped()
		}
	}
}

// export sends a batch. It retries transient failures with exponential backoff and jitter, until
// maxRetryTime has passed or ctx is done.
func (e *Exporter) export(ctx context.Context, batch []span) error {
	body, err := json.Marshal(request(e.service, batch))
	if err != nil {
		return err
	}
	began := time.Now()
	for backoff := time.Second; ; backoff = min(2*backoff, maxBackoff) {
		err := e.collector.post(context.WithoutCancel(ctx), body)
		transient, ok := errors.AsType[*transientError](err)
		switch {
		case err == nil && e.failing:
			e.log.Info().Msg("spans are being exported again")
		case ok && !e.failing:
			e.log.Warn().Err(err).Msg("cannot export spans; retrying")
		}
		if e.failing = ok; !ok {
			return err
		}
		delay := max(backoff/2+mathrand.N(backoff/2), min(transient.after, maxRetryTime))
		if async.Sleep(ctx, delay) != nil || time.Since(began) >= maxRetryTime {
			return err
		}
	}
}

// logDropped logs the number of spans that were lost since the last warning. A partly rejected
// batch counts in full.
func (e *Exporter) logDropped() {
	if n := e.dropped + int(e.overflow.Swap(0)); n > 0 {
		e.log.Warn().Err(e.cause).Int("dropped", n).Msg("spans were not exported")
		e.dropped, e.cause, e.logged = 0, nil, time.Now()
	}
}

func nanoseconds(t time.Time) string { return strconv.FormatInt(t.UnixNano(), 10) }

// The types below are the JSON encoding of OTLP spans; see
// opentelemetry/proto/trace/v1/trace.proto.

type span struct {
	TraceID      string      `json:"traceId"`
	SpanID       string      `json:"spanId"`
	ParentSpanID string      `json:"parentSpanId"`
	Name         string      `json:"name"`
	Kind         int         `json:"kind"`
	Start        string      `json:"startTimeUnixNano"`
	End          string      `json:"endTimeUnixNano"`
	Attributes   []attribute `json:"attributes"`
	Status       status      `json:"status"`
}

type attribute struct {
	Key   string `json:"key"`
	Value struct {
		Text string `json:"stringValue"`
	} `json:"value"`
}

type status struct {
	Code    int    `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
}

const (
	kindInternal = 1
	codeError    = 2
)

func newSpan(a *Attempt, s Span, id string) span {
	out := span{
		TraceID: a.trace, SpanID: id, ParentSpanID: a.parent, Name: s.Name, Kind: kindInternal,
		Start: nanoseconds(s.Start), End: nanoseconds(s.End), Attributes: attributes(s.Attributes...),
	}
	if s.Failed != "" {
		out.Status = status{codeError, s.Failed}
	}
	return out
}

func attributes(pairs ...[2]string) []attribute {
	list := make([]attribute, len(pairs))
	for i, p := range pairs {
		list[i].Key, list[i].Value.Text = p[0], p[1]
	}
	return list
}

// request returns the body of an export request for spans.
func request(service string, spans []span) any {
	type object = map[string]any
	return object{"resourceSpans": []any{object{
		"resource":   object{"attributes": attributes([2]string{"service.name", service})},
		"scopeSpans": []any{object{"scope": object{"name": "github.com/mwqueue/mw"}, "spans": spans}},
	}}}
}
