// Package hostinfo reads the settings of this machine: its time zone, its CPU steal time, and the limits of
// the batch job in which the process runs.
package hostinfo
