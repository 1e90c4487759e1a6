// Package limits defines the limits on waiting tasks, on owners and per key, and the records of their usage.
// It does no I/O.
package limits
