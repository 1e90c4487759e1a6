package auth

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/sys/metrics"
)

const (
	week = 7 * 24 * time.Hour

	maxExportedTokens = 1000
	metricsTimeout    = time.Second // A scrape must succeed even while ZooKeeper is unavailable.
)

// NeedsRenewal reports whether operators are warned about the token's expiry. A token with a lifetime of up to a
// week is meant to expire. A token that expired over a week ago is evidently not needed.
func (t Token) NeedsRenewal(now time.Time) bool {
	return t.Expires.Sub(t.Created) > week && now.Sub(t.Expires) <= week
}

// WriteMetrics writes the validity period of the tokens that need renewal. It writes nothing if it cannot read
// ZooKeeper, because the cache may then have revoked tokens.
func (v *Verifier) WriteMetrics(p *metrics.Page) {
	ctx, cancel := context.WithTimeout(context.Background(), metricsTimeout)
	defer cancel()
	if v.Refresh(ctx) != nil {
		return
	}
	tokens := v.nextToExpire(time.Now())
	p.Metric("mw_token_expiry_timestamp_seconds", metrics.Gauge, "Expiry of an API token, in Unix time.")
	for _, t := range tokens {
		p.Value(float64(t.Expires.Unix()), "name", t.Name, "role", string(t.Role))
	}
	p.Metric("mw_token_start_timestamp_seconds", metrics.Gauge, "Creation of an API token, in Unix time.")
	for _, t := range tokens {
		p.Value(float64(t.Created.Unix()), "name", t.Name, "role", string(t.Role))
	}
}

// nextToExpire returns up to maxExportedTokens cached tokens that need renewal, in the order of their expiry.
func (v *Verifier) nextToExpire(now time.Time) (tokens []Token) {
	v.mu.RLock()
	for _, g := range v.grants {
		if g.NeedsRenewal(now) {
			tokens = append(tokens, g.Token)
		}
	}
	v.mu.RUnlock()
	slices.SortFunc(tokens, func(a, b Token) int {
		return cmp.Or(a.Expires.Compare(b.Expires), cmp.Compare(a.Name, b.Name))
	})
	return tokens[:min(len(tokens), maxExportedTokens)]
}
