package clustertest_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// If Ctrl-C, Ctrl-\ or a hangup stops "mw submit", its task is cancelled. The signals arrive at
// random times, so use -count to cover more timings.
func TestSignalToSubmitCancelsTask(t *testing.T) {
	interruptSubmits(t, clustertest.Config{SessionTimeout: longSession})
}

func TestInteropSignalToSubmitCancelsTask(t *testing.T) {
	interruptSubmits(t, clustertest.Config{Servers: startApache(t)})
}

func interruptSubmits(t *testing.T, cfg clustertest.Config) {
	c := startCluster(t, cfg)
	master, worker := must(c.StartMaster("m1"))(t), must(c.StartWorker("w1", 4))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	await(t, ctx, "the cluster to start", func() bool { return logged(master, "elected") && logged(worker, "worker joined") })
	if *deathReleased {
		old := startCluster(t, clustertest.Config{Binary: must(upgrade.Program(upgrade.Previous()))(t), Servers: c.Servers()})
		must(old.StartMaster("m2"))(t)
		must(old.StartWorker("w2", 4))(t)
	}

	var g errgroup.Group
	g.SetLimit(2)
	for i := range 24 {
		after := time.Millisecond * time.Duration(1+rand.N(200))
		end := func(s *submission) error { return s.press(3) } // Ctrl-C
		switch {
		case i >= 22:
			end = func(s *submission) error { return s.press(28) } // Ctrl-\
		case i >= 20:
			end = func(s *submission) error { return s.terminal.Close() }
		}
		g.Go(func() error {
			s, err := startSubmit(ctx, c)
			if err != nil {
				return err
			}
			defer s.terminal.Close()
			time.Sleep(after)
			if err := end(s); err != nil {
				return err
			}
			_ = s.Wait()
			status, _ := s.ProcessState.Sys().(syscall.WaitStatus)
			const early = 2 // Go's exit code for a SIGQUIT that arrives before the handler is installed
			if code := s.ProcessState.ExitCode(); !status.Signaled() && !slices.Contains([]int{129, 130, 131, early}, code) {
				return fmt.Errorf("signal after %s: mw submit exited with %d: %s", after, code, &s.stderr)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Error(err)
	}
	left := must(openClient(t, c).Tasks(ctx, submit.Query{States: []string{submit.StateWaiting, submit.StateAssigned}}))(t)
	// The master finishes a cancel request after its target, and "mw submit" waits only for the target.
	left.Tasks = slices.DeleteFunc(left.Tasks, func(t submit.Task) bool { return t.Spec.Control != "" })
	if len(left.Tasks) > 0 {
		t.Errorf("%d tasks are left: %+v", len(left.Tasks), left.Tasks)
	}
	workers, _, err := openSession(t, c).Children(ctx, task.WorkersPath)
	if err != nil || len(workers) == 0 {
		t.Fatalf("workers: %q, %v", workers, err)
	}
	await(t, ctx, "all commands to be dead", func() bool { return !anyCommandRunning(workers) })
}

// anyCommandRunning reports whether any command of these workers, or a descendant of such a
// command, is still running on this machine.
func anyCommandRunning(workers []string) bool {
	environs, _ := filepath.Glob("/proc/[0-9]*/environ")
	return slices.ContainsFunc(environs, func(path string) bool {
		text, _ := os.ReadFile(path) // fails if the process has ended
		return slices.ContainsFunc(workers, func(worker string) bool {
			return bytes.Contains(text, []byte("MW_WORKER="+worker+"\x00"))
		})
	})
}

// A submission is an "mw submit" process in the foreground of a pseudo-terminal.
type submission struct {
	*exec.Cmd
	terminal *os.File // the user's side of the pseudo-terminal
	stderr   bytes.Buffer
}

func startSubmit(ctx context.Context, c *clustertest.Cluster) (*submission, error) {
	terminal, inside, err := openTerminal()
	if err != nil {
		return nil, err
	}
	defer inside.Close()
	s := &submission{Cmd: exec.CommandContext(ctx, c.Binary(), "submit", "sleep 60"), terminal: terminal}
	s.Env = c.Environ()
	s.Stdin, s.Stderr = inside, &s.stderr
	s.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := s.Start(); err != nil {
		terminal.Close()
		return nil, err
	}
	return s, nil
}

// press types one character.
func (s *submission) press(key byte) error {
	_, err := s.terminal.Write([]byte{key})
	return err
}

// openTerminal opens a pseudo-terminal and returns both of its ends. The test types into the
// "outside" end, and the program under test reads from the "inside" end.
func openTerminal() (outside, inside *os.File, err error) {
	outside, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	n, err := unix.IoctlGetInt(int(outside.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(outside.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		inside, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		outside.Close()
		return nil, nil, err
	}
	return outside, inside, nil
}
