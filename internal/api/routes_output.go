package api

import (
	"io/fs"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These routes read what a task has produced. The master fetches the data from the worker.
var (
	GetResult = Download[ResultRequest]{
		Name: "getResult", Method: "GET", Path: "/v1/tasks/{id}/result", Role: auth.User, Own: true, Viewable: true, Media: MediaBytes,
		Summary: "Get a handler's return value, or the data that a command wrote to $MW_RESULT",
	}
	GetPayload = Download[ValueRequest]{
		Name: "getPayload", Method: "GET", Path: "/v1/tasks/{id}/payload", Role: auth.User, Own: true, Viewable: true, Media: MediaBytes,
		Summary: "Get a handler's argument, even if it is in the blob store",
	}
	GetOutput = Download[OutputRequest]{
		Name: "getOutput", Method: "GET", Path: "/v1/tasks/{id}/output", Role: auth.User, Own: true, Viewable: true, Media: MediaBytes,
		Summary: "Get or follow a task's stdout or stderr as plain bytes",
	}
	ReadLog = Stream[LogQuery, LogEntry, LogEnd]{
		Name: "readLog", Method: "GET", Path: "/v1/tasks/{id}/log", Role: auth.User, Own: true, Viewable: true,
		Summary: "Get or follow a task's output as frames, which also report attempts and lost output",
	}
	ListFiles = Stream[AttemptQuery, File, None]{
		Name: "listFiles", Method: "GET", Path: "/v1/tasks/{id}/files", Role: auth.User, Own: true,
		Summary: "List the files that a task left in its scratch directory",
	}
	GetFile = Download[FileQuery]{
		Name: "getFile", Method: "GET", Path: "/v1/tasks/{id}/files/{path...}", Role: auth.User, Own: true, Media: MediaBytes,
		Summary: "Download one file",
	}
	GetArchive = Download[ArchiveRequest]{
		Name: "getArchive", Method: "GET", Path: "/v1/tasks/{id}/archive", Role: auth.User, Own: true, Media: MediaTar,
		Summary: "Download all files as a tar archive",
	}
)

// WarningHeader is the response header that reports why a download may differ from the expected data.
const WarningHeader = "Mw-Warning"

// Conditions are the headers with which a client resumes or revalidates a download.
type Conditions struct {
	Range       string `header:"Range" doc:"One range of bytes, such as bytes=100- or bytes=-500."`
	IfRange     string `header:"If-Range" doc:"An ETag. If the content has another ETag, the response ignores Range."`
	IfMatch     string `header:"If-Match" doc:"ETags. If the content has none of them, the status is 412."`
	IfNoneMatch string `header:"If-None-Match" doc:"ETags. If the content has one of them, the status is 304."`
}

// A ResultRequest selects bytes of a task's result.
type ResultRequest struct {
	TaskPath
	Conditions
	Partial bool `query:"partial" doc:"If the task did not succeed, send what its last attempt wrote instead of the error unsuccessful."`
}

// A ValueRequest selects bytes of a task's payload.
type ValueRequest struct {
	TaskPath
	Conditions
}

// An ArchiveRequest selects bytes of the archive of an attempt's files.
type ArchiveRequest struct {
	AttemptQuery
	Conditions
	Partial bool `query:"partial" doc:"If some files were not kept, send the others instead of the error files_incomplete."`
}

// An AttemptQuery names one attempt of a task.
type AttemptQuery struct {
	RefQuery
	Attempt int `query:"attempt" doc:"The attempt's number. Default: the latest attempt. If its output is not available yet, the last finished attempt."`
}

// An OutputQuery selects a task's output.
type OutputQuery struct {
	AttemptQuery
	Stream submit.Stream `query:"stream" doc:"Either stdout or stderr. Default: stdout, or both for a followed log."`
	Follow bool          `query:"follow" doc:"Send the output of every attempt as it is produced, until the task has finished."`
}

// An OutputRequest selects bytes of a task's output.
type OutputRequest struct {
	OutputQuery
	Element *int `query:"element" doc:"The number of an array's element."`
	Conditions
}

// A LogQuery selects the frames of a task's output.
type LogQuery struct {
	OutputQuery
	Current bool `query:"current" doc:"Read the output that the running attempt has produced so far."`
}

// A LogEntry is a piece of output, the start of an attempt, or a warning.
type LogEntry struct {
	Stream submit.Stream `json:"stream,omitempty"` // The stream that the data belongs to.
	Data   []byte        `json:"data,omitempty"`   // The next piece of output.

	Attempt int    `json:"attempt,omitempty" doc:"The output that follows belongs to this attempt."`
	Worker  string `json:"worker,omitempty"` // The worker instance that runs the attempt.

	Unreachable *Unreachable `json:"unreachable,omitempty" doc:"The worker does not respond, so its output is delayed."`

	Gap *submit.OutputGap `json:"gap,omitempty" doc:"A followed log lacks output of these earlier attempts."`
}

// MaxGaps is the maximum length of [LogEnd].Gaps.
const MaxGaps = 100

// A LogEnd ends a log.
type LogEnd struct {
	Started bool     `json:"started" doc:"False if the task has not started."`
	Outcome *Outcome `json:"outcome,omitempty" doc:"Set for a followed log."`
	Lost    *Problem `json:"lost,omitempty" doc:"Set if a followed task has finished, but a part of its last attempt's output is missing."`

	Gaps []submit.OutputGap `json:"gaps,omitempty" doc:"The gaps that the entries have reported, up to the first 100."`
}

// A FileQuery names one file of an attempt.
type FileQuery struct {
	AttemptQuery
	Path string `path:"path" doc:"The file's path in the scratch directory. It may contain slashes."`
	Conditions
}

// A File is an entry of a task's scratch directory.
type File struct {
	Path     task.Tail `json:"path"` // Relative to the scratch directory.
	Type     string    `json:"type" doc:"One of file, directory and link."`
	Size     int64     `json:"size"` // In bytes.
	Mode     uint32    `json:"mode" doc:"The permission bits."`
	Modified time.Time `json:"modified"` // The modification time.
	Link     task.Tail `json:"link,omitempty" doc:"The target of a symbolic link."`
	HardLink task.Tail `json:"hard_link,omitempty" doc:"Another path of the same file."`
}

// NewFile converts a file to its JSON form.
func NewFile(f submit.File) File {
	kind := "file"
	switch f.Mode.Type() {
	case fs.ModeDir:
		kind = "directory"
	case fs.ModeSymlink:
		kind = "link"
	}
	return File{task.Tail(f.Path), kind, f.Size, filetree.UnixPermissions(f.Mode), f.Modified, task.Tail(f.Link), task.Tail(f.HardLink)}
}

// File is the inverse of [NewFile].
func (f File) File() submit.File {
	mode := fs.FileMode(f.Mode).Perm()
	switch f.Type {
	case "directory":
		mode |= fs.ModeDir
		if f.Mode&syscall.S_ISVTX != 0 {
			mode |= fs.ModeSticky
		}
	case "link":
		mode |= fs.ModeSymlink
	}
	return submit.File{Path: string(f.Path), Size: f.Size, Mode: mode, Modified: f.Modified, Link: string(f.Link), HardLink: string(f.HardLink)}
}
