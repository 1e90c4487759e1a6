// Package records defines the stored records, znode paths and capabilities that several roles share, with one
// topic per file or file prefix. It does no I/O. The specs and outcomes of tasks are in package task.
package records
