// Package outboxtest tests the Go, Django and TypeScript outboxes on real databases. The Go tests are a separate module
// in the directory "databases", so that mw depends on no database driver.
package outboxtest
