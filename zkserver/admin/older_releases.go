// Package admin forwards to package operators, and keeps the import path of release 0.1.0
// working. This package is part of mw's implementation, and may change in any release.
//
// Deprecated: use [github.com/mwqueue/mw/zkserver/operators].
package admin

import (
	"net/http"

	"github.com/mwqueue/mw/zkserver/operators"
)

// Deprecated: use the types of package operators.
type (
	Conn      = operators.Conn
	Member    = operators.Member
	Need      = operators.Need
	Pair      = operators.Pair
	Quantile  = operators.Quantile
	Quorum    = operators.Quorum
	Report    = operators.Report
	Session   = operators.Session
	Settings  = operators.Settings
	Sizes     = operators.Sizes
	Source    = operators.Source
	Summary   = operators.Summary
	Watch     = operators.Watch
	Whitelist = operators.Whitelist
)

// Deprecated: use the constants of package operators.
const (
	NeedConns    = operators.NeedConns
	NeedWatches  = operators.NeedWatches
	NeedSessions = operators.NeedSessions
	NeedSizes    = operators.NeedSizes
	NeedEnv      = operators.NeedEnv
)

// CheckHost calls [operators.CheckHost].
//
// Deprecated: use [operators.CheckHost].
func CheckHost(to http.Handler, addr string) http.Handler { return operators.CheckHost(to, addr) }

// Handler calls [operators.Handler].
//
// Deprecated: use [operators.Handler].
func Handler(src Source, path string) http.Handler { return operators.Handler(src, path) }

// MetricsHandler calls [operators.MetricsHandler].
//
// Deprecated: use [operators.MetricsHandler].
func MetricsHandler(src Source, process bool) http.Handler {
	return operators.MetricsHandler(src, process)
}

// IsCostly calls [operators.IsCostly].
//
// Deprecated: use [operators.IsCostly].
func IsCostly(s string) bool { return operators.IsCostly(s) }

// IsWord calls [operators.IsWord].
//
// Deprecated: use [operators.IsWord].
func IsWord(s string) bool { return operators.IsWord(s) }

// NewWhitelist calls [operators.NewWhitelist].
//
// Deprecated: use [operators.NewWhitelist].
func NewWhitelist(list []string) (w Whitelist, unknown []string) {
	return operators.NewWhitelist(list)
}
