package blobstore

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/sys/metrics"
)

// WriteMetrics writes the health of the cluster's store. It writes nothing if there is no store, or
// if ZooKeeper does not respond.
func (v *Service) WriteMetrics(ctx context.Context, p *metrics.Page) {
	h, err := readHealth(ctx, v.s)
	if err != nil || h.URL == "" {
		return
	}
	oneIf := map[bool]float64{true: 1}
	p.Metric("mw_store_state", metrics.Gauge, "1 for the current state of the blob store, else 0.")
	for _, state := range states {
		p.Value(oneIf[state == h.State], "state", state)
	}
	if h.Failing() {
		p.Metric("mw_store_last_error", metrics.Gauge, "Always 1. The label holds the error of a failing blob store.")
		p.Value(1, "error", h.Error)
	}
	p.Metric("mw_store_warning", metrics.Gauge, "1 if the blob store has this kind of problem, else 0.")
	for _, kind := range []string{ProblemSpace, ProblemFailover, ProblemCollection} {
		p.Value(oneIf[slices.ContainsFunc(h.Problems, func(p StoreProblem) bool { return p.Kind == kind })], "kind", kind)
	}
	p.Metric("mw_store_used_bytes", metrics.Gauge, "The size of all blobs.")
	p.Value(float64(h.Used))
	p.Metric("mw_store_budget_bytes", metrics.Gauge, "The blob store's budget, or 0 without a limit.")
	p.Value(float64(h.Budget))
}
