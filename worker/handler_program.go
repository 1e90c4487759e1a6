package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
)

// A handler program (see [Config.Programs]) runs as a command that reads the payload from stdin and
// prints the result to stdout.

// checkPrograms validates c.Programs and makes the paths absolute.
func (c *Config) checkPrograms() error {
	c.Programs = maps.Clone(c.Programs)
	for _, name := range slices.Sorted(maps.Keys(c.Programs)) {
		path, err := filepath.Abs(c.Programs[name])
		if err == nil {
			err = checkExecutable(nil, path)
		}
		switch {
		case name == "":
			return fmt.Errorf("worker: the handler %s has no name", path)
		case err != nil:
			return fmt.Errorf("worker: handler %s: %w", name, err)
		case c.Handlers[name] != nil:
			return fmt.Errorf("worker: the handler %s is both a function and a program", name)
		case len(c.Guard) == 0:
			return fmt.Errorf("worker: the handler %s is a program, which requires a Guard", name)
		}
		c.Programs[name] = path
	}
	return nil
}

// isFunction reports whether the task runs as a Go handler in this process.
func (w *Worker) isFunction(s *task.Spec) bool {
	return s.Handler != "" && w.cfg.Programs[s.Handler] == ""
}

// runProgram runs an attempt with a handler program. Its parameters and results are the same as
// runCommand's.
func (w *Worker) runProgram(live, ctx context.Context, a *attempt, deadline time.Time) (task.Attempt, error) {
	program := w.cfg.Programs[a.spec.Handler]
	// The program became unusable after start-up. Another worker may be able to run the task.
	if err := checkExecutable(nil, program); err != nil && a.adopted == nil {
		return task.Attempt{}, fmt.Errorf("handler %s: %s", a.spec.Handler, err.Error())
	}
	command := *a
	command.spec.Argv, command.spec.Stdin = []string{program}, payloadLine(a.spec.Payload)
	r, err := w.runCommand(live, ctx, &command, deadline)
	if _, noFile := os.Lstat(a.result); err != nil || r.Outcome != task.OutcomeDone || noFile == nil {
		return r, err
	}
	if warning.Has(r, warning.MaskedStdout) { // The guard does not report which secret it has masked.
		contained := secret.ContainedError{Subject: "the result (the program's stdout)", Variables: slices.Sorted(maps.Keys(a.secrets))}
		attempts.RejectResult(&r, contained.Error())
		return r, nil
	}
	if r.Result, err = w.readStdout(a, r, w.blobs.resultLimit(ctx)); err != nil {
		r.Outcome, r.Error = task.OutcomeFailed, err.Error()
	}
	return r, nil
}

// payloadLine encodes a payload as a single line, so that a shell can read it. A missing payload
// becomes null.
func payloadLine(payload json.RawMessage) []byte {
	var line bytes.Buffer
	if json.Compact(&line, payload) != nil {
		line.WriteString("null")
	}
	line.WriteByte('\n')
	return line.Bytes()
}

// readStdout returns a handler program's complete stdout, which is its result.
func (w *Worker) readStdout(a *attempt, r task.Attempt, limit int) ([]byte, error) {
	if r.StdoutBytes == int64(len(r.Stdout)) {
		return r.Stdout, nil
	}
	if r.StdoutBytes > int64(limit) {
		return nil, fmt.Errorf("the result (the program's stdout) is %d bytes, over the limit of %d; store the data elsewhere and print its location, and write logs to stderr", r.StdoutBytes, limit)
	}
	result, err := os.ReadFile(w.dir.outputs.Path(a.output(), "stdout"))
	if err == nil && int64(len(result)) != r.StdoutBytes {
		err = errors.New("the worker did not store all of stdout")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the result: %w", err)
	}
	return result, nil
}
