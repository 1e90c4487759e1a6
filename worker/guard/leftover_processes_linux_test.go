package guard

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// awaitedScript returns a request whose background jobs may outlast the command by the given time.
func awaitedScript(t *testing.T, text string, wait time.Duration) Request {
	req := tagged(script(t, text))
	req.Path, req.JobWait = "/bin/bash", wait
	return req
}

func TestBackgroundJobs(t *testing.T) {
	const short, long = 200 * time.Millisecond, time.Hour // A test that waits for the long time fails.
	const late = "sleep 0.2; echo late"
	const whenUp = "mkfifo up; %s read _ < up; %s"
	for _, tt := range []struct {
		name, text string
		wait       time.Duration
		stdout     string
		code       int
		killed     int // the jobs that are killed
	}{
		{name: "no job", text: "true", wait: long},
		{name: "finishes", text: "(" + late + ") &", wait: long, stdout: "late\n"},
		{name: "after a failure", text: "(" + late + ") & exit 3", wait: long, stdout: "late\n", code: 3},
		{name: "starts another", text: "(sleep 0.1; (" + late + ") &) &", wait: long, stdout: "late\n"},
		{name: "nohup", text: "nohup sh -c '" + late + "' &", wait: long, stdout: "late\n"},
		{name: "no environment", text: "env -i /bin/sh -c '" + late + "' &", wait: long, stdout: "late\n"},
		{name: "own process group", text: "timeout 1000 sh -c '" + late + "' &", wait: long, stdout: "late\n"},
		{name: "job control", text: "set -m; sh -c '" + late + "' &", wait: long, stdout: "late\n"},
		{name: "child of a daemon", text: "((" + late + ") & exec setsid sleep 1000) &", wait: long, stdout: "late\n"},
		{name: "filter outlasts the wait", text: "echo late > >(sleep 0.4; cat)", wait: short, stdout: "late\n"},
		{name: "stopped by the command", text: "sleep 1000 & kill $!", wait: long},
		{
			name: "stops slowly", wait: long, stdout: "late\n",
			text: fmt.Sprintf(whenUp, "(trap '"+late+"; exit' TERM; echo > up; while :; do sleep 0.02; done) &", "kill $!"),
		},
		{name: "daemon", text: "setsid sleep 1000 &", wait: long},
		{name: "zombie of a daemon", text: "(true & exec setsid sleep 1000) &", wait: long},
		{name: "command is killed", text: "sleep 1000 & kill -9 $$", wait: long, killed: 1},
		{name: "too slow", text: "sleep 1000 & sleep 1000 &", wait: short, killed: 2},
		{name: "too slow in its own group", text: "timeout 1000 sleep 1000 &", wait: short, killed: 1},
		{name: "ignores the command's signal", text: "trap '' TERM; sleep 1000 & kill $!", wait: short, killed: 1},
		{name: "no wait", text: "sleep 1000 &", killed: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			e := await(t, "end", mustStart(t, newTestLauncher(t), awaitedScript(t, tt.text, tt.wait)).ended)
			if e.JobsFinished {
				e.Leftovers = 0
			}
			if e.Code != tt.code || string(e.Stdout.Tail) != tt.stdout || e.Leftovers != tt.killed || !e.finished {
				t.Errorf("got %+v, want exit code %d, stdout %q and %d killed jobs", e, tt.code, tt.stdout, tt.killed)
			}
		})
	}
}

// startJob starts a command that exits with 0 and leaves savingProgram, and returns once only that job is left.
func startJob(t *testing.T, l *Launcher, req Request) (cmd *Command, job int) {
	t.Helper()
	path, up := fifo(t)
	req.Env = append(req.Env, "UP="+path)
	if err := os.WriteFile(filepath.Join(req.Dir, "prog"), []byte(savingProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	return mustStart(t, l, req), await(t, "the job", up)
}

const jobAfterExit = "(while kill -0 $$ 2> /dev/null; do sleep 0.01; done; exec %s sh prog) &"

func TestCommandWithAJobIsStillRunning(t *testing.T) {
	start := func(t *testing.T) (l *Launcher, cmd *Command, job int) {
		t.Parallel()
		l = newTestLauncher(t)
		cmd, job = startJob(t, l, awaitedScript(t, fmt.Sprintf(jobAfterExit, ""), time.Hour))
		return l, cmd, job
	}
	t.Run("stop", func(t *testing.T) {
		_, cmd, _ := start(t)
		if e, cause := cancelCommand(cmd, time.Minute); cause == nil || string(e.Stdout.Tail) != "saving\n" {
			t.Errorf("end %+v, cause %v; want a stop with a grace period", e, cause)
		}
	})
	t.Run("end of the lease", func(t *testing.T) {
		l, cmd, job := start(t)
		l.Revoke(1)
		if e := await(t, "end", cmd.ended); !e.Revoked {
			t.Errorf("end %+v, want a revoked command", e)
		}
		awaitDeath(t, "the job", job)
	})
	t.Run("shutdown", func(t *testing.T) {
		l, cmd, job := start(t)
		l.ExpectShutdown()
		_ = cmd.link.cmd.Process.Signal(syscall.SIGTERM)
		_ = syscall.Kill(job, syscall.SIGTERM)
		if e, cause := cmd.Wait(t.Context(), time.Minute); cause != ErrShutdown {
			t.Errorf("end %+v, cause %v; want a shutdown", e, cause)
		}
	})
}

func TestJobOfAnotherTaskWithTheSameTagIsIgnored(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	first, second := awaitedScript(t, fmt.Sprintf(jobAfterExit, "timeout 1000"), time.Hour), awaitedScript(t, "true", time.Hour)
	second.Env = append([]string{"MW_INDEX=2"}, first.Env...)
	_, job := startJob(t, l, first)
	if e := await(t, "end", mustStart(t, l, second).ended); e.Leftovers != 0 || syscall.Kill(job, 0) != nil {
		t.Errorf("end %+v; want no leftovers, and a running job", e)
	}
}

func TestGuardWithoutJobWaitIsReplacedWhenIdle(t *testing.T) {
	t.Parallel()
	l := newTestLauncher(t)
	busy := mustStart(t, l, script(t, "sleep 1000"))
	old := busy.link
	old.ignoresJobWait = true
	short := mustStart(t, l, script(t, "true"))
	await(t, "end", short.ended)
	if short.link != old {
		t.Error("a busy guard was replaced")
	}
	busy.Kill()
	await(t, "end", busy.ended)
	next := mustStart(t, l, script(t, "true"))
	if e := await(t, "end", next.ended); next.link == old || !e.finished || len(l.Revoked()) > 0 {
		t.Errorf("end %+v; want a success in a new guard, under the same lease", e)
	}
}
