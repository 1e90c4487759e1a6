// Package certexpiry reports the expiry of a process's TLS certificates and CAs, in the log and as
// metrics. It reads the files each time, so a renewed certificate needs no restart. Paths that are
// empty, unreadable or without a certificate are ignored.
package certexpiry

import (
	"context"
	"crypto/x509"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/metrics"
)

const (
	maxWarningPeriod = 30 * 24 * time.Hour
	checkInterval    = time.Minute
	repeatInterval   = 24 * time.Hour // time between identical log lines
)

// Due reports whether a certificate should be renewed: it expires within 30 days and within a
// quarter of its lifetime. The alerts MwCertificateExpires and MwTokenExpires use the same rule.
func Due(issued, expires, now time.Time) bool {
	return expires.Sub(now) <= min(maxWarningPeriod, expires.Sub(issued)/4)
}

// Watch logs a daily warning for each certificate that is due, and an error once it has expired. It
// returns when ctx is done, or immediately if all paths are empty.
func Watch(ctx context.Context, log zerolog.Logger, paths ...string) {
	type notice struct {
		path    string
		expired bool
	}
	logged := make(map[notice]time.Time)
	for paths = distinct(paths); len(paths) > 0; {
		now := time.Now()
		for _, path := range paths {
			c := ReadChain(path)
			if c == nil || !Due(c.NotBefore, c.NotAfter, now) {
				continue
			}
			n := notice{path, now.After(c.NotAfter)}
			if now.Sub(logged[n]) < repeatInterval {
				continue
			}
			logged[n] = now
			level, text := zerolog.WarnLevel, "certificate expires soon"
			if n.expired {
				level, text = zerolog.ErrorLevel, "certificate has expired, so new connections fail"
			}
			log.WithLevel(level).Str("path", path).Str("expires", c.NotAfter.UTC().Format(time.RFC3339)).
				Msg(text + `; replace the file ("mw access renew --days N" renews access files)`)
		}
		if async.Sleep(ctx, checkInterval) != nil {
			return
		}
	}
}

// WriteMetrics writes the validity period of each certificate.
func WriteMetrics(p *metrics.Page, paths ...string) {
	var found []string
	var certs []*x509.Certificate
	for _, path := range distinct(paths) {
		if c := ReadChain(path); c != nil {
			found, certs = append(found, path), append(certs, c)
		}
	}
	if len(certs) == 0 {
		return
	}
	p.Metric("mw_certificate_expiry_timestamp_seconds", metrics.Gauge, "End of the validity of this process's certificate, in Unix time.")
	for i, c := range certs {
		p.Value(float64(c.NotAfter.Unix()), "path", found[i])
	}
	p.Metric("mw_certificate_start_timestamp_seconds", metrics.Gauge, "Start of the validity of this process's certificate, in Unix time.")
	for i, c := range certs {
		p.Value(float64(c.NotBefore.Unix()), "path", found[i])
	}
}

func distinct(paths []string) []string {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(paths))), func(p string) bool { return p == "" })
}
