// Package notation parses the short notations that users type: durations, sizes, dates, cron expressions, host lists
// and constraints. It does no I/O.
package notation
