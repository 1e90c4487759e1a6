// Package trace exports attempts as spans to an OpenTelemetry collector. A task is traced if its
// environment has a W3C Trace Context TRACEPARENT with the sampled flag. This package is part of
// mw's implementation and is not meant for users. Its exported names are kept for compatibility.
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
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/rs/zerolog"
)

const (
	maxWaiting     = 10_000          // queued spans; further spans are dropped
	maxBatch       = 500             // spans per request
	flushInterval  = time.Second     // time between partial batches
	requestTimeout = 5 * time.Second // time limit for one request
)

// Exporter sends spans to a collector. A nil Exporter disables tracing.
type Exporter struct {
	url   string
	log   zerolog.Logger
	spans chan span // carries finished spans to Exporter.Run
}

// CheckAddress validates the URL of a collector.
func CheckAddress(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("%q is not a URL such as http://127.0.0.1:4318", address)
	}
	return nil
}

// New returns an exporter for the collector at address.
func New(address string, log zerolog.Logger) (*Exporter, error) {
	if err := CheckAddress(address); err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	return &Exporter{url: strings.TrimSuffix(address, "/") + "/v1/traces", log: log, spans: make(chan span, maxWaiting)}, nil
}

// Attempt is a traced attempt. Its methods Waited and End do nothing if the receiver is nil.
type Attempt struct {
	exporter          *Exporter
	trace, parent, id string
}

var sampled = lazyregexp.New(`^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f][13579bdf]`)

// Begin starts tracing an attempt. It returns nil if traceparent is invalid or not sampled.
func (e *Exporter) Begin(traceparent string) *Attempt {
	found := sampled().FindStringSubmatch(traceparent)
	if e == nil || found == nil {
		return nil
	}
	return &Attempt{exporter: e, trace: found[1], parent: found[2], id: newID()}
}

func newID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// Traceparent returns the TRACEPARENT value that makes the command's spans children of the
// attempt's span.
func (a *Attempt) Traceparent() string { return "00-" + a.trace + "-" + a.id + "-01" }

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
	}
}

// Run exports spans until ctx is done. It then flushes the remaining spans, unless the collector is
// failing.
func (e *Exporter) Run(ctx context.Context) {
	tick := time.NewTicker(flushInterval)
	defer tick.Stop()
	var batch []span
	failed := false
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
			err := e.post(context.WithoutCancel(ctx), batch)
			if err != nil && !failed {
				e.log.Warn().Err(err).Msg("cannot export spans; dropping them until the collector recovers")
			}
			batch, failed = nil, err != nil
		}
		if last || failed && ctx.Err() != nil {
			return
		}
	}
}

func (e *Exporter) post(ctx context.Context, batch []span) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := json.Marshal(request(batch))
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<16)) // drain the body so that the connection can be reused
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s responded with %s", e.url, resp.Status)
	}
	return nil
}

func nanoseconds(t time.Time) string { return strconv.FormatInt(t.UnixNano(), 10) }
