// Package hostinfo reads the settings of this machine: its memory, its time zone, its CPU steal time, and the
// limits of the batch job in which the process runs.
package hostinfo
