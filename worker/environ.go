package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/worker/account"
	"golang.org/x/sys/unix"
)

// defaultPath is where commands are looked for when the worker's environment does not say.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// environ returns the environment of a command, sorted: base, what the task's spec adds,
// and what mw says, which neither can replace.
//
//	MW_TASK_ID   the task
//	MW_ATTEMPT   which attempt this is, from 1
//	MW_FENCE     a number that grows with every assignment in the cluster: whoever
//	             remembers the highest it has seen can refuse an older attempt
//	MW_WORKER    the instance
//	MW_QUEUE     the queue that it is in
//	MW_NAME      the task's name, if it has one
//	MW_HANDLER   of a program that is a handler: the name that the task calls it by
//	MW_RESULT    a file to write, for the tasks after this one
//	MW_AFTER     a directory with what those before it wrote there, if there are any
//	MW_REPORT    a socket where the command says how far it is; see package progress
//	MW_INDEX     of an array: the number of the element; see package array
//	MW_DEADLINE  when the attempt times out, RFC 3339, if it does
//
// A task that needs GPUs also finds which ones it has; see package gpu.
func environ(base []string, a *attempt, dir string, deadline time.Time) []string {
	env := append(make([]string, 0, len(base)+len(a.spec.Env)+20), "PATH="+defaultPath)
	for _, entry := range base {
		if name, value, ok := strings.Cut(entry, "="); ok && (!slices.Contains(secretVariables, name) || value == "none") {
			env = append(env, entry)
		}
	}
	env = appendVariables(env, a.spec.Env)
	if a.trace != nil {
		env = append(env, "TRACEPARENT="+a.trace.Traceparent())
	}
	env = appendVariables(env, a.gpus.Environ())
	var until string
	if !deadline.IsZero() {
		until = deadline.UTC().Format(time.RFC3339Nano)
	}
	for _, own := range [...]struct{ name, value string }{
		{"MW_AFTER=", a.after},
		{"MW_DEADLINE=", until},
		{"MW_HANDLER=", a.spec.Handler},
		{"MW_NAME=", a.spec.Name},
		{"MW_REPORT=", a.reports},
	} {
		if own.value != "" {
			env = append(env, own.name+own.value)
		} else {
			env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, own.name) })
		}
	}
	if a.unit != nil {
		env = append(env, "MW_INDEX="+strconv.Itoa(a.index()))
	}
	return lastOfEach(append(env,
		"MW_ATTEMPT="+strconv.Itoa(a.number), "MW_FENCE="+strconv.FormatInt(a.fence, 10), "MW_QUEUE="+a.spec.QueueName(),
		"MW_RESULT="+a.result, "MW_TASK_ID="+string(a.task), "MW_WORKER="+a.instance, "PWD="+dir,
	))
}

func appendVariables(env []string, more map[string]string) []string {
	for name, value := range more {
		env = append(env, name+"="+value)
	}
	return env
}

// lastOfEach sorts an environment in place, and keeps of each variable the entry that came last.
func lastOfEach(env []string) []string {
	name := func(entry string) string { return entry[:strings.IndexByte(entry, '=')+1] }
	slices.SortStableFunc(env, func(a, b string) int { return strings.Compare(name(a), name(b)) })
	kept := env[:0]
	for i, entry := range env {
		if i+1 == len(env) || name(env[i+1]) != name(entry) {
			kept = append(kept, entry)
		}
	}
	return kept
}

// valueOf returns the value of a variable in an environment, "" if it has none.
func valueOf(env []string, name string) string {
	for _, entry := range env {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// lookPath finds an executable as a shell does: a name with a slash is a path from dir, any
// other is looked for in the directories of path. It is for a's Do, as is checkExecutable.
func lookPath(a *account.Account, name, path, dir string) (string, error) {
	if strings.Contains(name, "/") {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		return name, checkExecutable(a, name)
	}
	found := error(&startError{exitNotFound, fmt.Errorf("%s: command not found", name)})
	for _, place := range filepath.SplitList(path) {
		if place == "" {
			place = "."
		}
		if !filepath.IsAbs(place) {
			place = filepath.Join(dir, place)
		}
		file := filepath.Join(place, name)
		err := checkExecutable(a, file)
		if err == nil {
			return file, nil
		}
		if e, ok := errors.AsType[*startError](err); ok && e.exit == exitNotExecutable {
			found = err // unless there is a better one further on
		}
	}
	return "", found
}

// checkExecutable says why a cannot execute a file, or nil.
func checkExecutable(a *account.Account, file string) error {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
		return &startError{exitNotFound, fmt.Errorf("%s: %w", file, syscall.ENOENT)}
	case err != nil:
		return &startError{exitNotExecutable, err}
	case info.IsDir():
		return &startError{exitNotExecutable, fmt.Errorf("%s: %w", file, syscall.EISDIR)}
	case a.Access(file, unix.X_OK) != nil:
		return &startError{exitNotExecutable, fmt.Errorf("%s: %w", file, syscall.EACCES)}
	}
	return nil
}
