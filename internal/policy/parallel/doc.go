// Package parallel implements the options that "mw each" shares with GNU parallel. It parses their
// values, reshapes the input rows, and reads and writes parallel's job log and result directories.
// It knows nothing about the cluster.
package parallel
