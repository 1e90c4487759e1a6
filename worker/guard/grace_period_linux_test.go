package guard

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// savingProgram takes some time to handle SIGTERM, and prints a message before it saves its work.
const savingProgram = `trap 'sleep 0.1; echo saving; echo > saved; exit 0' TERM
echo $$ > $UP
while :; do sleep 0.02; done 2> /dev/null`

// startProgram starts a command line that calls savingProgram as "sh prog", and waits for the program.
func startProgram(t *testing.T, l *Launcher, line string, env ...string) (cmd *Command, pid int, saved func() bool) {
	t.Helper()
	req := tagged(script(t, line))
	path, up := fifo(t)
	req.Env = append(append(req.Env, "UP="+path), env...)
	if err := os.WriteFile(filepath.Join(req.Dir, "prog"), []byte(savingProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	return mustStart(t, l, req), await(t, "program", up), func() bool {
		_, err := os.Stat(filepath.Join(req.Dir, "saved"))
		return err == nil
	}
}

func cancelCommand(cmd *Command, grace time.Duration) (End, error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return cmd.Wait(ctx, grace)
}

func TestEveryProcessGetsTheGracePeriod(t *testing.T) {
	for name, line := range map[string]string{
		"list":              "sh prog && true",
		"pipeline":          "{ while [ ! -e reading ]; do sleep 0.01; done; sh prog; } | tee reading",
		"substitution":      "x=$(sh prog)",
		"trap that exits":   "trap 'exit 0' TERM; sh prog & wait",
		"own session":       "setsid sh prog; true",
		"empty environment": "env -i UP=$UP setsid sh prog; true",
		"daemon":            "(setsid sh -c 'while [ ! -e adopted ]; do sleep 0.01; done; sh prog' &); echo > adopted; sleep 1000",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd, _, saved := startProgram(t, newTestLauncher(t), line)
			began := time.Now()
			if e, cause := cancelCommand(cmd, time.Minute); !saved() || cause == nil || time.Since(began) >= time.Minute {
				t.Errorf("saved = %v after %v; end %+v, cause %v", saved(), time.Since(began), e, cause)
			}
		})
	}
}

// An owner that was paused may decide to stop a command before it reads the command's exit.
func TestStopAfterExitKeepsTheResult(t *testing.T) {
	t.Parallel()
	cmd := mustStart(t, newTestLauncher(t), script(t, "true"))
	exit, _ := cmd.Wait(context.Background(), time.Minute)
	for range 20 { // Wait chooses randomly between the exit and the context.
		cmd.ended <- exit
		if e, cause := cancelCommand(cmd, time.Minute); cause != nil || e.Code != 0 {
			t.Fatalf("end %+v, cause %v; want exit code 0 and no cause", e, cause)
		}
	}
}

func TestStopSparesOtherTaskWithSameTag(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	const line = "(setsid sh prog &); sleep 1000"
	worker := "MW_WORKER=" + t.TempDir()
	cmd, _, _ := startProgram(t, l, line, worker, "MW_TASK_ID=1")
	_, other, saved := startProgram(t, l, line, worker, "MW_TASK_ID=2")
	_, _ = cancelCommand(cmd, 10*time.Second)
	if saved() || syscall.Kill(other, 0) != nil {
		t.Error("the daemon of the other task was stopped")
	}
}

func TestGracePeriodEnds(t *testing.T) {
	const stubborn = "(trap '' TERM; setsid sh prog); true"
	const grace = 50 * time.Millisecond
	t.Run("on time", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			cmd, sent := commandWithoutGuard(t)
			go cancelCommand(cmd, grace)
			defer func() { cmd.ended <- End{} }()
			want := appendCommand(nil, frameSignal, cmd.id, int(syscall.SIGTERM))
			time.Sleep(grace - time.Nanosecond)
			synctest.Wait()
			if got := sent(); !bytes.Equal(got, want) {
				t.Errorf("requests during the grace period: got %x, want only SIGTERM, %x", got, want)
			}
			want = appendCommand(want, frameSignal, cmd.id, int(syscall.SIGKILL))
			time.Sleep(time.Nanosecond)
			synctest.Wait()
			if got := sent(); !bytes.Equal(got, want) {
				t.Errorf("requests at the end of the grace period: got %x, want SIGTERM and SIGKILL, %x", got, want)
			}
		})
	})
	t.Run("for every process", func(t *testing.T) {
		cmd, pid, _ := startProgram(t, newTestLauncher(t), stubborn)
		began := time.Now()
		e, _ := cancelCommand(cmd, grace)
		if took := time.Since(began); took < grace || e.Stuck {
			t.Errorf("end = %+v after %v, want a killed command after at least %v", e, took, grace)
		}
		awaitDeath(t, "program", pid)
	})
	t.Run("with the lease", func(t *testing.T) {
		l := newTestLauncher(t)
		cmd, pid, _ := startProgram(t, l, stubborn)
		cmd.signal(syscall.SIGTERM)
		if shell := cmd.PID(); shell != 0 {
			awaitDeath(t, "shell", shell)
		}
		l.Revoke(1)
		if e := await(t, "end", cmd.ended); !e.Revoked || syscall.Kill(pid, 0) == nil {
			t.Errorf("end = %+v, want a revoked command without processes", e)
		}
	})
}

// The guard promises nothing if the signals of a shutdown are too far apart, so such a run is repeated.
func TestShutdownInterruptsCommands(t *testing.T) {
	for _, order := range []string{"guard first", "shell first", "announced", "already stopping"} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			for range 20 {
				if spread, err := shutDownInOrder(t, order); err == nil {
					return
				} else if spread < shutdownWindow/2 {
					t.Fatal(err)
				}
			}
			t.Fatal("the signals were too far apart in every run")
		})
	}
}

// shutDownInOrder signals a command, its guard and its owner. It returns the time that this took, and an error unless
// the command was interrupted.
func shutDownInOrder(t *testing.T, order string) (spread time.Duration, err error) {
	l, line := newTestLauncher(t), "exec sh prog"
	if order == "shell first" {
		line = "sh prog; true"
	}
	cmd, pid, saved := startProgram(t, l, line)
	group, err := syscall.Getpgid(pid)
	if err != nil {
		t.Fatal(err)
	}
	guard, began := cmd.link.cmd.Process, time.Now()
	switch order {
	case "guard first":
		_ = guard.Signal(syscall.SIGTERM)
	case "announced":
		l.ExpectShutdown()
	}
	if order == "already stopping" {
		_ = guard.Signal(syscall.SIGCONT)
		cmd.signal(syscall.SIGTERM)
	} else {
		_ = syscall.Kill(-group, syscall.SIGTERM)
	}
	awaitDeath(t, "first process", group)
	if order != "guard first" {
		_ = guard.Signal(syscall.SIGTERM)
	}
	if order != "announced" {
		l.ExpectShutdown()
	}
	spread = time.Since(began)
	if e, cause := cmd.Wait(t.Context(), time.Minute); cause != ErrShutdown || !saved() {
		return spread, fmt.Errorf("saved = %v; end %+v, cause %v", saved(), e, cause)
	}
	return spread, nil
}

func TestStopDuringHoldKeepsTheOutcome(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	cmd, pid, _ := startProgram(t, l, "exec sh prog")
	l.ExpectShutdown()
	_ = syscall.Kill(pid, syscall.SIGTERM)
	for poll := time.Tick(time.Millisecond); syscall.Kill(pid, 0) == nil; { // until the guard has reaped it
		<-poll
	}
	if e, cause := cancelCommand(cmd, time.Minute); cause != nil || e.Code != 0 {
		t.Errorf("end %+v, cause %v, want success", e, cause)
	}
}

func TestLongDrainDoesNotSuspectACommandWithATrap(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	cmd, pid, _ := startProgram(t, l, "trap 'exit 1' TERM; sh prog; true")
	l.ExpectShutdown()
	if _, cause := mustStart(t, l, script(t, "true")).Wait(t.Context(), time.Minute); cause != nil { // The guard has read the announcement.
		t.Fatal(cause)
	}
	_ = syscall.Kill(pid, syscall.SIGTERM) // The shell receives no signal, and continues to its end.
	if e, cause := cmd.Wait(t.Context(), time.Minute); cause != nil || e.Code != 0 || e.SignalSuspected {
		t.Errorf("end %+v, cause %v, want a plain success", e, cause)
	}
}

func TestHoldTime(t *testing.T) {
	for _, tt := range []struct {
		end       End
		line      string
		ran, want time.Duration
	}{
		{End{}, "make", 9 * time.Second, 0},
		{End{Code: 1}, "false", time.Millisecond, 0},
		{End{}, "make", time.Minute, 60 * time.Millisecond},
		{End{Code: 2}, "make", time.Hour, time.Second},
		{End{Code: 143}, "make", time.Millisecond, time.Second},
		{End{Signal: syscall.SIGHUP}, "make", time.Millisecond, time.Second},
		{End{}, "trap 'exit 0' TERM; make", 2 * time.Second, 200 * time.Millisecond},
	} {
		if got := holdTime(&tt.end, tt.ran, trapsTermination(tt.line)); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
