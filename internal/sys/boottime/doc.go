// Package boottime provides CLOCK_BOOTTIME; see clock_gettime(2). This clock is shared by all
// processes of a machine, cannot be set, and keeps running during suspend. mw uses it for leases
// between two processes.
//
// On systems other than Linux, the package falls back to the wall clock, which can be set.
package boottime
