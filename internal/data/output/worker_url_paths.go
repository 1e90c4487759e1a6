package output

import (
	"cmp"
	"fmt"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Place is the endpoint at which a worker serves outputs.
type Place struct {
	Direct task.Direct // TLS endpoint; zero if the worker accepts no direct connections
	Addr   string      // plain HTTP endpoint as "host:port"; usually loopback only
}

// PlaceOf returns the output endpoint of a registered worker.
func PlaceOf(r task.Registration) Place { return Place{Direct: r.Direct, Addr: r.Addr} }

// Serves reports whether the worker has an output endpoint.
func (p Place) Serves() bool { return p != Place{} }

// String returns the endpoint's address, for error messages.
func (p Place) String() string { return cmp.Or(p.Direct.Addr, p.Addr) }

// A Stream selects a command's stdout or stderr.
type Stream string

// The output streams of a command.
const (
	Stdout Stream = "stdout"
	Stderr Stream = "stderr"
)

// Path returns the URL path at which a worker serves one stream of an attempt.
func Path(id task.ID, attempt int, stream Stream) string {
	return fmt.Sprintf("/output/%s/%d/%s", id, attempt, stream)
}

// UntilItEnds is a query string for [Path] that streams the output until the attempt ends.
const UntilItEnds = "?follow=1"

// filesPath is the URL prefix for files. Workers serve it only to clients that have read access to
// the queue's znodes.
const filesPath = "/files/"

// FilesPath returns the URL path at which a worker serves the files of an attempt.
func FilesPath(id task.ID, attempt int) string { return fmt.Sprintf("%s%s/%d", filesPath, id, attempt) }

// OnlyList is a query string for [FilesPath] that omits the file contents.
const OnlyList = "?list=1"

// ProgressPath is the URL path at which a worker serves the progress reports of its running
// attempts.
const ProgressPath = "/progress"

// ElementsPath returns the URL path at which a worker serves the records and outputs of a range of
// array elements.
func ElementsPath(u array.Unit) string { return "/output/" + u.Name() }

// OnlyRecords is a query string for [ElementsPath] that omits the outputs.
const OnlyRecords = "?records=1"

// FailuresPath returns the URL path at which a worker serves the records of failed array elements.
// The "most" parameter limits the number of records.
func FailuresPath(u array.Unit, most int) string {
	return fmt.Sprintf("%s?failures=%d", ElementsPath(u), most)
}
