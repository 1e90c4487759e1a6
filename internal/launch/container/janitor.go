package container

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// janitorVariable selects the janitor role. It holds the common prefix of the paths of one
// [Runtime]'s control directories.
const janitorVariable = "MW_CONTAINER_JANITOR"

// IsJanitor reports whether this process must call [RunJanitor].
func IsJanitor() bool { return os.Getenv(janitorVariable) != "" }

// RunJanitor waits until the worker has exited, deletes the worker's remaining containers, and
// returns an exit code. The in parameter is a pipe whose write end belongs to the worker.
func RunJanitor(in io.Reader) int {
	_, _ = io.Copy(io.Discard, in)
	prefix := os.Getenv(janitorVariable)
	paths := slices.DeleteFunc(Leftovers(filepath.Dir(prefix)), func(path string) bool { return !strings.HasPrefix(path, prefix) })
	if RemoveLeftovers(context.Background(), paths) != nil {
		return 1
	}
	return 0
}

// startJanitor starts the janitor process, unless it is running.
func (r *Runtime) startJanitor() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.janitor != nil {
		return nil
	}
	cmd := exec.Command(r.init[0], r.init[1:]...)
	cmd.Env, cmd.Dir = []string{janitorVariable + "=" + filepath.Join(r.dir, r.prefix)}, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start the process that deletes containers: %w", err)
	}
	r.watchJanitorLocked(cmd.Process, pipe)
	return nil
}

func (r *Runtime) watchJanitorLocked(process *os.Process, pipe io.Closer) {
	r.janitor, r.janitorPID = pipe, process.Pid
	go func() { // exits with the janitor
		_, _ = process.Wait()
		_ = pipe.Close()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.janitor = nil
	}()
}

// Close makes the janitor process exit. Call it after all containers are closed. It does nothing if
// r is nil.
func (r *Runtime) Close() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.janitor != nil {
		_ = r.janitor.Close()
	}
}
