package metrics

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestPageIsPrometheusText(t *testing.T) {
	h := Handler(func(_ context.Context, p *Page) {
		p.Metric("slots", Gauge, "Slots.")
		p.Value(3)
		p.Value(0.5, "queue", "a", "name", "quote \"hi\" \\\n\xff")
		p.Metric("took_seconds", HistogramKind, "How long.")
		var took Histogram
		for _, d := range []time.Duration{0, time.Second, 2 * time.Second, 48 * time.Hour} {
			took.Add(d)
		}
		p.Histogram(&took, "queue", "a")
		p.Metric("latency", SummaryKind, "Of requests.")
		p.Summary(3, 4.5, Quantile{0.5, 1}, Quantile{0.99, math.NaN()})
	})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	want := `# HELP slots Slots.
# TYPE slots gauge
slots 3
slots{queue="a",name="quote \"hi\" \\\n` + "\uFFFD" + `"} 0.5
# HELP took_seconds How long.
# TYPE took_seconds histogram
took_seconds_bucket{queue="a",le="0.1"} 1
took_seconds_bucket{queue="a",le="1"} 2
took_seconds_bucket{queue="a",le="10"} 3
took_seconds_bucket{queue="a",le="60"} 3
took_seconds_bucket{queue="a",le="300"} 3
took_seconds_bucket{queue="a",le="1800"} 3
took_seconds_bucket{queue="a",le="3600"} 3
took_seconds_bucket{queue="a",le="14400"} 3
took_seconds_bucket{queue="a",le="86400"} 3
took_seconds_bucket{queue="a",le="+Inf"} 4
took_seconds_sum{queue="a"} 172803
took_seconds_count{queue="a"} 4
# HELP latency Of requests.
# TYPE latency summary
latency{quantile="0.5"} 1
latency{quantile="0.99"} NaN
latency_sum 4.5
latency_count 3
`
	if diff := cmp.Diff(want, w.Body.String()); diff != "" {
		t.Error(diff)
	}
}

func TestFilterByName(t *testing.T) {
	h := Handler(func(_ context.Context, p *Page) {
		for _, name := range []string{"a", "b", "c"} {
			p.Metric(name, Gauge, "Some.")
			p.Value(1, "queue", name)
		}
	})
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics?name[]=a&name[]=c", nil))
	if want := "# HELP a Some.\n# TYPE a gauge\na{queue=\"a\"} 1\n# HELP c Some.\n# TYPE c gauge\nc{queue=\"c\"} 1\n"; w.Body.String() != want {
		t.Errorf("got %q", w.Body)
	}
}

func TestGzipNegotiation(t *testing.T) {
	h := Handler(func(_ context.Context, p *Page) { p.Metric("a", Gauge, "Some.") })
	for accepts, want := range map[string]bool{"": false, "gzip": true, "deflate, gzip;q=0.5": true, "gzip;q=0, br": false, "br": false} {
		r, w := httptest.NewRequest("GET", "/metrics", nil), httptest.NewRecorder()
		r.Header.Set("Accept-Encoding", accepts)
		h.ServeHTTP(w, r)
		text := io.Reader(w.Body)
		if got := w.Header().Get("Content-Encoding") == "gzip"; got != want {
			t.Errorf("%q: compressed is %t", accepts, got)
		} else if got {
			var err error
			if text, err = gzip.NewReader(text); err != nil {
				t.Fatal(err)
			}
		}
		if b, err := io.ReadAll(text); string(b) != "# HELP a Some.\n# TYPE a gauge\n" {
			t.Errorf("%q: got %q, %v", accepts, b, err)
		}
	}
}

// Prometheus rejects duplicate series.
func TestQueueLabelsAreUnique(t *testing.T) {
	var s Series[int]
	s.Get(Other, "")
	for i := range 2 * MaxNames {
		s.Get(fmt.Sprint("queue", i), "")
	}
	seen := make(map[string]bool)
	for of := range s.All() {
		if seen[of.Queue] {
			t.Errorf("queue %q appears twice", of.Queue)
		}
		seen[of.Queue] = true
	}
}

func TestLabelsAreBounded(t *testing.T) {
	var s Series[int]
	for range 2 {
		for i := range 1000 {
			*s.Get(fmt.Sprint("queue", i%40), fmt.Sprint("name", i))++
		}
	}
	sum, n := 0, 0
	for _, count := range s.All() {
		sum += *count
		n++
	}
	if sum != 2000 || n > 2*MaxNames+1 {
		t.Errorf("total = %d in %d pairs", sum, n)
	}
	if got := *s.Get("queue0", "name0"); got != 2 {
		t.Errorf("the first pair has %d, want 2", got)
	}
	if got := *s.Get("queue0", "new"); got != 2*24 {
		t.Errorf("others in a known queue are %d, want 48", got)
	}
	if got := *s.Get("new", "new"); got != 2*250 {
		t.Errorf("others in unknown queues are %d, want 500", got)
	}
}
