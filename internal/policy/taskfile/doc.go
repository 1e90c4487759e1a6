// Package taskfile reads and writes workflow files, the input of "mw submit --file".
//
//	defaults: {retries: 2}
//	tasks:
//	  fetch: ./fetch.sh               # a string is a shell command
//	  convert:
//	    run: [./crop, $(mw.item)]      # a list is a program and its arguments
//	    array: 0-99
//	    after: fetch
//
// The caller defines the allowed task fields in a [Format]; mw has one field per flag of "mw
// submit". The Format also generates a JSON Schema for editors.
//
// The package parses the structure of a file, but does not interpret field values. It extracts the
// tasks, their dependencies and the position of each value. It rejects unknown fields, unknown
// tasks, duplicates and dependency cycles, with a line and column. Values are kept as written, so
// 1.10 stays "1.10" and NO does not become false.
package taskfile
