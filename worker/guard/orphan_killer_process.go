package guard

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// maxInstances is the number of recent worker instance names that a sentinel remembers.
const maxInstances = 100

// runSentinel runs the sentinel process. Its stdin is a pipe that both the worker and the guard
// hold open, so EOF means that both are dead. The sentinel then finds and kills all processes of
// the worker instances whose names it has received. It skips this step if the last frame was the
// guard's report of a clean exit.
//
// If only the worker or only the guard dies, the survivor cleans up. If the worker, the guard and
// the sentinel are killed together, the next worker that uses the same directory calls
// [KillInstances].
func runSentinel(in *frameReader) int {
	ignoreSignals()
	var instances []string
	clean := false
	for {
		kind, payload, err := in.next()
		if err != nil || kind != frameSentinel && kind != frameClean {
			break
		}
		clean = kind == frameClean
		if len(payload) > 0 {
			instances = lastInstances(append(instances, string(payload)))
		}
	}
	if !clean {
		KillInstances(instances)
	}
	return 0
}

// sentinelFDEnv names the environment variable that holds the descriptor of the sentinel's pipe. A
// guard reports a clean exit on that descriptor. Older guards ignore the variable.
const sentinelFDEnv = "MW_GUARD_SENTINEL"

// reportCleanExit notifies the sentinel that all processes of this guard are dead. It does nothing
// unless sentinelFDEnv is set.
func reportCleanExit() {
	fd, err := strconv.Atoi(os.Getenv(sentinelFDEnv))
	if err != nil {
		return
	}
	_ = unix.SetNonblock(fd, true)
	_, _ = unix.Write(fd, appendFrame(nil, frameClean, func(b []byte) []byte { return b }))
}

func lastInstances(list []string) []string { return list[max(0, len(list)-maxInstances):] }

// sentinel is the worker's handle for the sentinel process. If the process has died, the next call
// to add restarts it. The methods are safe for concurrent use.
type sentinel struct {
	argv []string
	held []*os.File // files that the process holds open; see Launcher.Hold
	r, w *os.File   // the pipe; its read end stays open for a replacement process

	mu        sync.Mutex    // protects the fields below
	instances []string      // the most recent instances
	cmd       *exec.Cmd     // nil before the first start
	dead      chan struct{} // closed when cmd has exited
}

func newSentinel(argv []string, held ...*os.File) (*sentinel, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe to the process that kills orphaned commands: %w", err)
	}
	return &sentinel{argv: argv, held: slices.Clone(held), r: r, w: w}, nil
}

// add registers an instance with the sentinel. It returns an error if the sentinel cannot be
// started.
func (s *sentinel) add(instance string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.instances, instance) {
		s.instances = lastInstances(append(s.instances, instance))
		s.send(instance)
	}
	return s.ensureRunningLocked()
}

// ensureRunningLocked starts the sentinel process unless it is running.
func (s *sentinel) ensureRunningLocked() error {
	if s.isRunningLocked() {
		return nil
	}
	cmd := helperCommand(s.argv)
	cmd.Stdin, cmd.ExtraFiles = s.r, s.held
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start sentinel process: %w", err)
	}
	s.watchLocked(cmd)
	s.send("") // the first frame selects the sentinel role
	for _, instance := range s.instances {
		s.send(instance)
	}
	return nil
}

func (s *sentinel) isRunningLocked() bool {
	select {
	case <-s.dead:
		return false
	default:
		return s.cmd != nil
	}
}

// watchLocked makes a running process the sentinel.
func (s *sentinel) watchLocked(cmd *exec.Cmd) {
	dead := make(chan struct{})
	go func() {
		defer close(dead)
		_ = cmd.Wait()
	}()
	s.cmd, s.dead = cmd, dead
}

// send writes an instance name to the pipe. It never blocks.
func (s *sentinel) send(instance string) {
	frame := appendFrame(nil, frameSentinel, func(b []byte) []byte { return append(b, instance...) })
	fd := int(s.w.Fd()) // Calling Fd, or passing the pipe to a guard, makes it blocking. Undo that.
	_ = unix.SetNonblock(fd, true)
	_, _ = unix.Write(fd, frame)
}

// close kills the sentinel process and closes the pipe.
func (s *sentinel) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd != nil {
		_ = s.cmd.Process.Kill()
		<-s.dead
	}
	_ = s.r.Close()
	_ = s.w.Close()
}
