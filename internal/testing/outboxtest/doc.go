// Package outboxtest tests the Go and Django outboxes on real databases. The Go tests are a separate module in the
// directory "databases", so that mw depends on no database driver.
package outboxtest
