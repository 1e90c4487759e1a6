// Package boottime provides CLOCK_BOOTTIME; see clock_gettime(2). This clock is shared by all
// processes of a machine, cannot be set, and keeps running during suspend. mw uses it for leases
// between two processes. This package is part of mw's implementation and is not meant for users.
// Its exported names are kept for compatibility.
//
// On systems other than Linux, the package falls back to the wall clock, which can be set.
package boottime
