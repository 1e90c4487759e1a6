package autoscale

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/mwqueue/mw/internal/records"
)

// A Provider starts workers. Its methods are not called concurrently.
type Provider interface {
	// Start begins to start the ticket's worker, and does not wait for it.
	Start(context.Context, records.Ticket) error

	// Jobs returns the job of each ticket, including tickets from before a restart of the autoscaler.
	Jobs(context.Context, []records.Ticket) ([]Job, error)

	// Cancel stops the job of a worker that has not registered. It succeeds if there is no such job.
	Cancel(context.Context, records.Ticket) error
}

// A Job is the process or batch job that runs a worker.
type Job struct {
	State  JobState
	Detail string // how a job ended, for the log
}

// A JobState is the state of a [Job].
type JobState uint8

// These are the states of a job.
const (
	Unknown JobState = iota // the provider cannot see the worker's process
	Queued                  // the job waits for resources, which may take any time
	Running
	Finished // the job has ended, and the provider has seen no error
	Failed
)

// A Launch holds what every provider needs to run a worker.
type Launch struct {
	Argv   func(records.Ticket) []string // returns the worker's command line
	Env    []string                      // the environment of the provider's commands
	LogDir string                        // an existing directory that receives one log file per worker name
}

func (l Launch) logPath(t records.Ticket) string {
	return filepath.Join(l.LogDir, t.WorkerName()+".log")
}

// describeEnd adds the end of a worker's log to a description of how its job ended.
func (l Launch) describeEnd(t records.Ticket, how string) string {
	f, err := os.Open(l.logPath(t))
	if err != nil {
		return how
	}
	defer f.Close()
	tail := make([]byte, 400)
	var offset int64
	if info, err := f.Stat(); err == nil {
		offset = max(0, info.Size()-int64(len(tail)))
	}
	n, _ := f.ReadAt(tail, offset)
	if tail = bytes.TrimSpace(tail[:n]); len(tail) == 0 {
		return how
	}
	return fmt.Sprintf("%s; %s ends with: %s", how, f.Name(), bytes.ToValidUTF8(tail, nil))
}

// shellLine quotes a command line for a POSIX shell.
func shellLine(argv []string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=./:,"
	words := make([]string, len(argv))
	for i, word := range argv {
		if words[i] = word; word == "" || strings.Trim(word, plain) != "" {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
