// Package databases tests the Go outbox on PostgreSQL and SQLite. TestInteropOutbox in the parent directory runs it.
package databases
