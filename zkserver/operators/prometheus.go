package operators

import (
	"context"
	"math"
	"net/http"
	"slices"

	"github.com/mwqueue/mw/internal/sys/certexpiry"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/internal/sys/procmetrics"
)

// metricsHandler serves the metrics of the "mntr" command at /metrics, in the Prometheus text
// format. If the process parameter is true, it adds process and Go runtime metrics.
func metricsHandler(src Source, process bool, certFiles ...string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", httpguard.LimitRequests(maxRequests, metrics.Handler(func(_ context.Context, p *metrics.Page) {
		if r := src.Report(0); r.Serving {
			writeReport(p, &r)
		}
		certexpiry.WriteMetrics(p, certFiles...)
		if process {
			procmetrics.Write(p)
		}
	})))
	return mux
}

// writeReport writes the metrics of a report, with the names of Apache ZooKeeper's
// PrometheusMetricsProvider.
func writeReport(p *metrics.Page, r *Report) {
	for _, g := range gaugesOf(r) {
		switch v := g.value(r).(type) {
		case int64:
			writeOne(p, g.name, metrics.Gauge, float64(v))
		case float64:
			writeOne(p, g.name, metrics.Gauge, v)
		}
	}
	if size, available, ok := diskSpace(r.Settings.DataDir); ok { // not in Apache ZooKeeper
		writeOne(p, "data_disk_size_bytes", metrics.Gauge, size)
		writeOne(p, "data_disk_available_bytes", metrics.Gauge, available)
	}
	writeMemoryLimits(p, r)
	for _, name := range counters {
		if r.measured(name) {
			writeOne(p, name, metrics.Counter, float64(counter(r, name)))
		}
	}
	for i, names := range [][]string{basicSummaries, summaries} {
		for _, name := range names {
			if r.measured(name) {
				writeSummary(p, name, summary(r, name), i > 0)
			}
		}
	}
}

// writeMemoryLimits writes the metrics of the limits on watches and multis, which Apache ZooKeeper
// does not have.
func writeMemoryLimits(p *metrics.Page, r *Report) {
	writeOne(p, "watch_memory_bytes", metrics.Gauge, float64(r.WatchMemory))
	writeOne(p, "watch_memory_limit_bytes", metrics.Gauge, float64(r.WatchMemoryLimit))
	for _, name := range []string{"watches_refused_total", "multis_refused_total", "watch_event_overflows_total"} {
		writeOne(p, name, metrics.Counter, float64(r.Counters[name]))
	}
}

// writeOne writes a single-valued metric. As in Apache ZooKeeper, the help text is the metric's
// name.
func writeOne(p *metrics.Page, name string, kind metrics.Kind, v float64) {
	p.Metric(name, kind, name)
	p.Value(v)
}

// writeSummary writes a summary with the same quantiles as Apache ZooKeeper: the median and, if the
// all parameter is true, p90 and p99.
func writeSummary(p *metrics.Page, name string, s Summary, all bool) {
	parts := []float64{0.5}
	if all {
		parts = append(parts, 0.9, 0.99)
	}
	var quantiles []metrics.Quantile
	for _, part := range parts {
		value := math.NaN() // no samples
		if i := slices.IndexFunc(s.Quantiles, func(q Quantile) bool { return q.Part == part }); i >= 0 && s.Count > 0 {
			value = s.Quantiles[i].Value
		}
		quantiles = append(quantiles, metrics.Quantile{Part: part, Value: value})
	}
	p.Metric(name, metrics.SummaryKind, name)
	p.Summary(s.Count, s.Sum, quantiles...)
}
