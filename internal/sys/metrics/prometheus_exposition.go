// Package metrics exposes the metrics of masters, workers and servers in the Prometheus text
// format, and limits their label cardinality.
//
//	mux.Handle("GET /metrics", metrics.Handler(func(_ context.Context, p *metrics.Page) {
//		p.Metric("mw_worker_slots", metrics.Gauge, "Slots, by what they do.")
//		p.Value(3, "state", "busy")
//	}))
//
// The official Prometheus client library would add 4 MB to every program that embeds a worker, and
// a millisecond of initialization to every run of mw.
package metrics

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is the type of a metric.
type Kind string

// The kinds of metrics.
const (
	Counter       Kind = "counter"
	Gauge         Kind = "gauge"
	HistogramKind Kind = "histogram"
	SummaryKind   Kind = "summary"
)

// TasksEnded is the help text of mw_tasks_ended_total. Both masters and workers export that metric,
// and each task is counted by the process that recorded its final status.
const TasksEnded = "Tasks, and elements of arrays, that have ended, by their final status."

// A Page is the response to one scrape. The zero Page is empty.
type Page struct {
	text []byte
	name string   // name of the current metric; "" if it is filtered out
	only []string // the requested metric names; empty means all
}

// Metric starts a metric. Add its values before starting the next metric.
func (p *Page) Metric(name string, k Kind, help string) {
	if p.name = name; len(p.only) > 0 && !slices.Contains(p.only, name) {
		p.name = ""
		return
	}
	p.text = append(p.text, "# HELP "+name+" "+help+"\n# TYPE "+name+" "+string(k)+"\n"...)
}

// Value adds a sample to the current metric. The "labels" arguments alternate between label names
// and values.
func (p *Page) Value(v float64, labels ...string) { p.value("", v, labels) }

// Histogram adds a histogram to the current metric.
func (p *Page) Histogram(h *Histogram, labels ...string) {
	sum := uint64(0)
	with := append(labels[:len(labels):len(labels)], "le", "")
	for i, n := range h.counts {
		sum += n
		with[len(with)-1] = "+Inf"
		if i < len(bounds) {
			with[len(with)-1] = formatFloat(bounds[i])
		}
		p.value("_bucket", float64(sum), with)
	}
	p.value("_sum", h.sum, labels)
	p.value("_count", float64(sum), labels)
}

// A Quantile is one quantile of a summary. Part is a fraction such as 0.99, and that fraction of
// all observations is <= Value.
type Quantile struct{ Part, Value float64 }

// Summary adds a summary to the current metric.
func (p *Page) Summary(count, sum float64, quantiles ...Quantile) {
	for _, q := range quantiles {
		p.value("", q.Value, []string{"quantile", formatFloat(q.Part)})
	}
	p.value("_sum", sum, nil)
	p.value("_count", count, nil)
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (p *Page) value(suffix string, v float64, labels []string) {
	if p.name == "" {
		return
	}
	p.text = append(append(p.text, p.name...), suffix...)
	for i := 0; i < len(labels); i += 2 {
		before := byte(',')
		if i == 0 {
			before = '{'
		}
		p.text = append(append(p.text, before), labels[i]...)
		p.text = append(append(p.text, `="`...), escaper.Replace(strings.ToValidUTF8(labels[i+1], "\uFFFD"))...)
		p.text = append(p.text, '"')
	}
	if len(labels) > 0 {
		p.text = append(p.text, '}')
	}
	p.text = append(append(append(p.text, ' '), formatFloat(v)...), '\n')
}

func formatFloat(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }

// Handler returns an HTTP handler that fills a [Page] by calling the "write" function for each
// request. It serves the page with gzip if the client accepts that encoding. A query such as
// /metrics?name[]=a&name[]=b selects only the named metrics.
func Handler(write func(context.Context, *Page)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := Page{only: r.URL.Query()["name[]"]}
		write(r.Context(), &p)
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Header().Set("Vary", "Accept-Encoding")
		to := io.Writer(w)
		if acceptsGzip(r.Header) {
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			defer z.Close()
			to = z
		}
		_, _ = to.Write(p.text) // an error means that the client has disconnected
	})
}

// acceptsGzip reports whether a request's Accept-Encoding header permits gzip.
func acceptsGzip(h http.Header) bool {
	for part := range strings.SplitSeq(strings.Join(h.Values("Accept-Encoding"), ","), ",") {
		coding, quality, _ := strings.Cut(part, ";")
		if strings.TrimSpace(coding) == "gzip" {
			q, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(quality), "q="), 64)
			return err != nil || q > 0
		}
	}
	return false
}

// bounds are the upper bounds of a histogram's buckets, in seconds. They cover commands from 100 ms
// to one day.
var bounds = [...]float64{0.1, 1, 10, 60, 300, 1800, 3600, 4 * 3600, 24 * 3600}

// A Histogram counts durations. The zero Histogram is empty.
type Histogram struct {
	counts [len(bounds) + 1]uint64
	sum    float64 // seconds
}

// Add records one duration.
func (h *Histogram) Add(d time.Duration) {
	s := max(0, d.Seconds())
	i, _ := slices.BinarySearch(bounds[:], s)
	h.counts[i]++
	h.sum += s
}
