package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

// An activity is what a command is doing when the test interrupts it.
type activity int

const (
	dials   activity = iota // waits for a server that never responds
	reads                   // waits for the rest of stdin
	runs                    // waits for $JOB, which must not outlive the command
	watches                 // waits without owning a task, and has printed the row's text
	draws                   // like watches, on a terminal
	serves                  // like watches, but stops gracefully
)

// A signalRow describes one way in which a command waits. After it has cleaned up, the command dies of SIGINT,
// or exits with 128+n for another signal. A service exits with 0. Under nohup, every command ignores SIGHUP.
type signalRow struct {
	line   string // the arguments of mw, in shell syntax
	does   activity
	text   string // printed once the command waits
	hangup string // the result of SIGHUP, if it is not the default
	pipe   string // the result of writing to a closed pipe; empty if the command writes nothing while it succeeds

	ownsHost bool // the command uses fixed ports, and changes the system if it runs as root
}

// These are results of a process, in the words of [os.ProcessState.String].
const (
	succeeds  = "exit status 0"
	brokePipe = "signal: broken pipe"
	exits141  = "exit status 141"
)

// signalRows returns the table. A service's pipe is closed once it serves, and SIGINT must still stop it gracefully.
func signalRows() []signalRow {
	return slices.Concat([]signalRow{
		{line: "dev --listen 127.0.0.1:0 --api-listen 127.0.0.1:0 --workers 1", does: serves, text: "Ctrl-C", pipe: succeeds},
		{line: "server --listen 127.0.0.1:0", does: serves, text: "127.0.0.1:", hangup: "signal: hangup", pipe: succeeds},
		{line: "master --api-listen none", does: serves, text: "standing by", pipe: succeeds},
		{line: "worker --name w$$ --queue unused", does: serves, text: "worker joined", pipe: succeeds},
		{line: "autoscale --pool p$$ --max 1 --queue unused", does: serves, text: "INF", hangup: "signal: hangup", pipe: succeeds},
		{line: "cluster init --address 127.0.0.1 --no-worker", does: serves, text: "the web UI are at", pipe: succeeds, ownsHost: true},

		{line: "submit $JOB", does: runs},
		{line: "submit --follow $JOB", does: runs, pipe: exits141},
		{line: "submit --pty $JOB", does: runs, pipe: exits141},
		{line: "submit - <<END\n$JOB\nEND", does: runs},
		{line: "submit --file - <<END\ntasks: {a: {run: $JOB}, b: {run: echo, after: [a]}}\nEND", does: runs},
		{line: "each $JOB ::: a", does: runs},
		{line: "slurm srun --input none $JOB", does: runs, pipe: exits141},
		{line: "slurm salloc $JOB", does: runs, pipe: exits141},
		{line: "lock l$$ -- $JOB", does: runs},

		{line: "submit --stdin cat", does: reads},
		{line: "submit -", does: reads},
		{line: "submit --dry-run -", does: reads},
		{line: "submit --file -", does: reads},
		{line: "each echo", does: reads},
		{line: "cron import -", does: reads},
		{line: "cron apply -", does: reads},
		{line: "send 0 topic -", does: reads},
		{line: "secret set name", does: reads},
		{line: "sso set --issuer https://id.example.com --client-id c --redirect-url https://example.com/ --rule 'group=g role=user' --client-secret-file -", does: reads},
		{line: "login http://$MUTE", does: reads},
		{line: "slurm sbatch", does: reads},
		{line: "server restore -", does: reads},
		{line: "server export --backup - exported", does: reads},
		{line: "zk", does: reads},

		{line: "wait $HELD", does: watches, text: "held"},
		{line: "logs --follow $RUNNING", does: watches, text: "started", pipe: brokePipe},
		{line: "events --follow", does: watches, text: "submitted", pipe: brokePipe},
		{line: "slurm sbatch --wait --hold --wrap true", does: watches, text: "Submitted"},
		{line: "bench queue --tasks 10000000", does: watches, text: "\n"},
		{line: "top", does: draws, text: "running"},

		{line: "submit echo hi", does: dials, pipe: exits141},
		{line: "each echo ::: a", does: dials, pipe: exits141},
		{line: "submit --detach true", does: dials, pipe: brokePipe},
	}, dialing(brokePipe,
		"wait $DONE", "slurm sbatch --hold --wrap true",
		"ps", "status", "explain $HELD", "graph $HELD", "results -o json $DONE", "logs $DONE", "events", "workers", "queue", "queue ls", "limit", "limit ls", "store",
		"secret", "secret ls", "webhook", "webhook ls", "webhook deliveries", "owner", "owner ls", "usage", "audit", "cron", "cron ls", "token", "token ls",
		"sso", "slurm squeue", "slurm sacct", "slurm sinfo", "slurm scontrol show nodes", "slurm sshare", "zk ls /", "doctor", "server status",
	), dialing("",
		"ui", "files 0", "cancel 0", "retry 0", "resume 0", "edit --priority 1 0", "signal 0 USR1", "requeue 0", "hold 0", "release 0", "rm 0",
		"workers rm w", "workers dead w", "drain w", "undrain w", "queue set q --limit 1", "queue pause q", "queue resume q", "limit set l 1", "limit rm l",
		"store set /blobs", "store gc", "store verify", "store adopt", "store unset", "secret rm s", "webhook allow example.com", "webhook deny example.com",
		"webhook retry 0", "owner set o --max-running 1", "owner reset o", "owner rm o", "cron add c @daily true", "cron show c", "cron history c",
		"cron backfill c --from 2020-01-01", "cron pause c", "cron resume c", "cron run c", "cron rm c", "token create t", "token revoke t",
		"sso off", "slurm scancel 1", "slurm sacctmgr list user", "lock l -- true", "server members", "server members list", "server members add '4=127.0.0.1:1:2;3'",
		"server members remove 4", "server members promote 4",
	))
}

// dialing returns the rows for commands that wait only for a server.
func dialing(pipe string, lines ...string) (rows []signalRow) {
	for _, line := range lines {
		rows = append(rows, signalRow{line: line, does: dials, pipe: pipe})
	}
	return rows
}

// withoutSignalRow lists the commands that have no row, by the reason.
var withoutSignalRow = map[string][]string{
	"it works on local files and never waits": {
		"help", "version", "completion", "slurm", "slurm install", "bench", "server standalone", "server import", "server wrap-counter", "server backup",
		"access", "access show", "access new", "access issue", "access ls", "access renew",
	},
	"it runs under a worker, which decides when it stops": {"guard", "report", "step", "sleep", "receive"},
	`it shares its handling with "cluster init"`:          {"cluster join", "cluster run", "cluster restore"},
	`it needs a sign-in, and connects like "login"`:       {"logout"},
	"it needs a secured cluster": {
		"access rotate", "access enforce", "cluster", "cluster rotate", "cluster ls", "cluster remove", "cluster accounts",
		"cluster token", "cluster token ls", "cluster token create", "cluster token revoke",
	},
	`it is too heavy, and shares its handling with "bench queue"`: {"bench server", "bench ensemble", "bench soak"},
}

func TestEveryCommandHasSignalRow(t *testing.T) {
	covered := make(map[string]bool)
	for _, names := range withoutSignalRow {
		for _, name := range names {
			covered[name] = true
		}
	}
	all := newApp().Commands
	for _, row := range signalRows() {
		var path []string
		commands := all
		for word := range strings.FieldsSeq(row.line) {
			i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == word })
			if i < 0 {
				break
			}
			path, commands = append(path, word), commands[i].Subcommands
		}
		covered[strings.Join(path, " ")] = true
	}
	var check func(prefix string, commands []*cli.Command)
	check = func(prefix string, commands []*cli.Command) {
		for _, c := range commands {
			if !covered[prefix+c.Name] {
				t.Errorf("mw %s%s has no row in signalRows", prefix, c.Name)
			}
			delete(covered, prefix+c.Name)
			check(prefix+c.Name+" ", c.Subcommands)
		}
	}
	check("", all)
	for name := range covered {
		t.Errorf("%q is not a command", name)
	}
}

func TestLongSignalsAndClosedPipes(t *testing.T) {
	queue := startSignalQueue(t)
	for _, row := range signalRows() {
		t.Run(row.line, func(t *testing.T) {
			t.Parallel()
			result := func(sig syscall.Signal) string {
				if row.does == serves {
					return succeeds
				}
				if sig != syscall.SIGINT {
					return "exit status " + strconv.Itoa(128+int(sig))
				}
				return "signal: " + sig.String()
			}
			for sig, want := range map[syscall.Signal]string{
				syscall.SIGINT: result(syscall.SIGINT), syscall.SIGTERM: result(syscall.SIGTERM), syscall.SIGHUP: cmp.Or(row.hangup, result(syscall.SIGHUP)),
			} {
				p := queue.start(t, row, "")
				p.awaitActivity()
				p.stop(sig)
				if sig == syscall.SIGHUP && row.does != runs && row.does != serves { // It may have nothing to clean up.
					p.expect(sig.String(), want, "signal: hangup")
				} else {
					p.expect(sig.String(), want)
				}
			}

			p := queue.start(t, row, "trap '' HUP; ")
			p.awaitActivity()
			if self, _ := proc.Find(p.cmd.Process.Pid); !self.Ignores(syscall.SIGHUP) {
				t.Error("under nohup, the command does not ignore SIGHUP")
			}
			if job, ok := p.job(); ok && strings.HasPrefix(row.line, "lock") && !job.Ignores(syscall.SIGHUP) {
				t.Error("under nohup, the command's child does not ignore SIGHUP")
			}
			p.stop(syscall.SIGTERM)
			p.expect("SIGTERM under nohup", result(syscall.SIGTERM))

			switch {
			case row.does == serves:
				p = queue.start(t, row, "")
				p.awaitActivity()
				p.output.Close()
				p.stop(syscall.SIGINT)
				p.expect("SIGINT with a closed pipe", row.pipe)
			case row.does == runs: // as in "mw submit build 2>&1 | tee log"
				p = queue.start(t, row, "")
				p.awaitActivity()
				p.output.Close()
				p.stop(syscall.SIGINT)
				p.expect("SIGINT with a closed pipe", result(syscall.SIGINT), exits141)
			}
			if row.pipe != "" && row.does != serves {
				queue.startWithClosedPipe(t, row).expect("a closed pipe", row.pipe)
			}
		})
	}
}

func TestLongHostSurvivesAnUnwritableStdout(t *testing.T) {
	const create = `mw cluster init --address 127.0.0.1 --no-worker > $HOME/init 2>&1 &
		until grep -qs 'is ready' $HOME/init; do kill -0 $!; sleep 0.1; done; kill $!; wait $!; `
	p := (&signalQueue{}).start(t, signalRow{line: "cluster run > /dev/full", does: serves, text: "the web UI are at", ownsHost: true}, create)
	p.awaitActivity()
	p.stop(syscall.SIGTERM)
	p.expect("SIGTERM", succeeds)
}

func TestLongOneSignalStopsWriterOfFullPipe(t *testing.T) {
	queue := startSignalQueue(t)
	queue.start(t, signalRow{line: "submit seq 500000 > /dev/null", does: watches}, "").expect("submit", succeeds)
	p := queue.prepare(t, signalRow{line: "logs 3", does: watches}, "")
	ours, theirs, err := os.Pipe()
	p.check(err)
	defer ours.Close()
	p.launch(theirs)
	p.await("output", func() bool {
		unread, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCINQ)
		return err == nil && unread > 0
	})
	p.stop(syscall.SIGINT)
	p.expect("SIGINT", "signal: interrupt")
}

// A shell starts a background job with SIGINT ignored. The job still stops on "kill -INT", with the usual code.
func TestLongInterruptOfBackgroundJob(t *testing.T) {
	p := (&signalQueue{}).start(t, signalRow{line: "ps", does: dials}, "trap '' INT; ")
	p.awaitActivity()
	p.stop(syscall.SIGINT)
	p.expect("SIGINT", "exit status 130")
}

// A signalQueue is a running "mw dev" with a finished, a running and a held task.
type signalQueue struct{ env []string }

func startSignalQueue(t *testing.T) *signalQueue {
	addr, err := clustertest.HoldAddress()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(addr.Release)
	q := &signalQueue{env: []string{"MW_SERVERS=" + addr.String(), "DONE=0", "RUNNING=1", "HELD=2"}}
	q.start(t, signalRow{line: "dev --workers 1 --slots 32 --api-listen none --listen $MW_SERVERS", does: serves, text: "Ctrl-C"}, "").awaitActivity()
	for _, line := range []string{"submit echo done", "submit --detach 'echo started; exec sleep 3600'", "submit --detach --hold true"} {
		q.start(t, signalRow{line: line, does: watches}, "").expect(line, succeeds)
	}
	return q
}

// A signalProcess is one run of a row's command, in its own process group.
type signalProcess struct {
	t      *testing.T
	row    signalRow
	cmd    *exec.Cmd
	input  *os.File // the writing end of stdin
	output *os.File // the reading end of stdout and stderr

	printed     atomic.Value // string
	isConnected atomic.Bool
	exited      chan struct{}
}

// jobScript is $JOB. It keeps printing, so that its submitter notices a closed pipe.
const jobScript = `#!/bin/sh
echo $$ > "$0.new"; mv "$0.new" "$0.pid"
while echo running; do sleep 0.1; done
`

// prepare returns a process that has not been started. The prelude is shell code that runs before mw.
func (q *signalQueue) prepare(t *testing.T, row signalRow, prelude string) *signalProcess {
	p := &signalProcess{t: t, row: row, cmd: exec.Command("sh", "-c", prelude+"exec mw "+row.line), exited: make(chan struct{})}
	if row.ownsHost {
		if out, err := onOwnHost("true").CombinedOutput(); err != nil {
			t.Skipf("cannot create a user and network namespace: %v: %s", err, out)
		}
		p.cmd = onOwnHost("unset MW_SERVERS MW_ACCESS XDG_CONFIG_HOME; " + prelude + "exec mw " + row.line)
	}
	dir, err := os.MkdirTemp("", "signals") // The name of t.TempDir is too long for Unix sockets.
	p.check(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	p.check(os.WriteFile(filepath.Join(dir, "job"), nil, 0o700))
	// A file that this process has open for writing cannot be executed while a concurrent fork holds it.
	p.check(exec.Command("sh", "-c", `printf %s "$1" > "$0"`, filepath.Join(dir, "job"), jobScript).Run())
	mute := p.listenMutely()
	p.cmd.Dir = dir
	p.cmd.Env = slices.Concat(os.Environ(), q.env, []string{
		"HOME=" + dir, "MW_DATA=" + dir, "TMPDIR=" + dir, "JOB=" + dir + "/job", "MUTE=" + mute, "TERM=xterm", "MW_ACCESS=none", "MW_CONNECT_TIMEOUT=1m",
	})
	if row.does == dials {
		p.cmd.Env = append(p.cmd.Env, "MW_SERVERS="+mute)
	}
	p.printed.Store("")
	return p
}

// onOwnHost returns a command that runs a script as an ordinary user with a private network.
func onOwnHost(script string) *exec.Cmd {
	return exec.Command("unshare", "--map-user=1000", "--keep-caps", "--net", "sh", "-c", "set -e; ip link set lo up; "+script)
}

// listenMutely returns the address of a server that never responds. It has its own IP address, because a client
// of another test may still dial a former server's port on 127.0.0.1, and would be mistaken for the command.
func (p *signalProcess) listenMutely() string {
	l, err := net.Listen("tcp", "127.0.83.1:0")
	p.check(err)
	p.t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.Accept(); err == nil {
			p.isConnected.Store(true)
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	return l.Addr().String()
}

func (q *signalQueue) start(t *testing.T, row signalRow, prelude string) *signalProcess {
	p := q.prepare(t, row, prelude)
	var theirs *os.File
	var err error
	if row.does == draws {
		p.output, theirs, err = pty.Open()
		p.check(err)
		p.check(pty.Setsize(theirs, &pty.Winsize{Rows: 30, Cols: 100}))
		p.cmd.Stdin, p.cmd.SysProcAttr = theirs, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	} else {
		p.output, theirs, err = os.Pipe()
		p.check(err)
	}
	t.Cleanup(func() { p.output.Close() })
	if row.does == reads {
		stdin, input, err := os.Pipe()
		p.check(err)
		defer stdin.Close()
		t.Cleanup(func() { input.Close() })
		_, err = input.WriteString("x")
		p.check(err)
		p.cmd.Stdin, p.input = stdin, input
	}
	p.launch(theirs)
	go func() {
		buffer := make([]byte, 4096)
		for {
			n, err := p.output.Read(buffer)
			p.printed.Store(p.printed.Load().(string) + string(buffer[:n]))
			if err != nil {
				return
			}
		}
	}()
	return p
}

// startWithClosedPipe runs a command against the working queue. Nothing reads its output.
func (q *signalQueue) startWithClosedPipe(t *testing.T, row signalRow) *signalProcess {
	row.does = watches
	p := q.prepare(t, row, "")
	ours, theirs, err := os.Pipe()
	p.check(err)
	ours.Close()
	p.await("the pipe to lose its last reader", func() bool { // A concurrent fork holds the reading end until its exec.
		state := []unix.PollFd{{Fd: int32(theirs.Fd())}}
		_, err := unix.Poll(state, 0)
		return err == nil && state[0].Revents&unix.POLLERR != 0
	})
	p.launch(theirs)
	return p
}

func (p *signalProcess) launch(output *os.File) {
	defer output.Close()
	p.cmd.Stdout, p.cmd.Stderr = output, output
	p.cmd.SysProcAttr = cmp.Or(p.cmd.SysProcAttr, &syscall.SysProcAttr{Setpgid: true})
	p.check(p.cmd.Start())
	go func() {
		_ = p.cmd.Wait()
		close(p.exited)
	}()
	p.t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		<-p.exited
	})
}

func (p *signalProcess) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *signalProcess) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *signalProcess) await(what string, condition func() bool) {
	p.t.Helper()
	tick, timeout := time.Tick(5*time.Millisecond), time.After(time.Minute)
	for !condition() {
		select {
		case <-tick:
		case <-timeout:
			p.t.Fatalf("timed out waiting for %s; output:\n%.2000s", what, p.printed.Load())
		}
	}
}

// awaitActivity returns once the command does what its row states.
func (p *signalProcess) awaitActivity() {
	p.t.Helper()
	p.await("the command to wait", func() bool {
		if p.hasExited() {
			p.t.Fatalf("the command ended early with %v; output:\n%s", p.cmd.ProcessState, p.printed.Load())
		}
		switch p.row.does {
		case dials:
			return p.isConnected.Load()
		case reads:
			unread, err := unix.IoctlGetInt(int(p.input.Fd()), unix.TIOCINQ)
			return err == nil && unread == 0
		case runs:
			_, isRunning := p.job()
			return isRunning
		}
		return strings.Contains(p.printed.Load().(string), p.row.text)
	})
}

// job returns the process of $JOB, if it is running.
func (p *signalProcess) job() (proc.Process, bool) {
	text, _ := os.ReadFile(filepath.Join(p.cmd.Dir, "job.pid"))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return proc.Find(pid)
}

// stop sends SIGINT to the process group, as a terminal does, and any other signal to the process.
func (p *signalProcess) stop(sig syscall.Signal) {
	pid := p.cmd.Process.Pid
	if sig == syscall.SIGINT {
		pid = -pid
	}
	if err := syscall.Kill(pid, sig); err != syscall.ESRCH { // A closed pipe may have ended the command first.
		p.check(err)
	}
}

// expect checks that the command ends with one of the results, and that it leaves no job behind.
func (p *signalProcess) expect(event string, results ...string) {
	p.t.Helper()
	p.await(fmt.Sprintf("the command to exit after %s", event), p.hasExited)
	if got := p.cmd.ProcessState.String(); !slices.Contains(results, got) {
		p.t.Errorf("after %s: %s, want %s; output:\n%.2000s", event, got, results[0], p.printed.Load())
	}
	p.await(fmt.Sprintf("the job to stop after %s", event), func() bool {
		_, isRunning := p.job()
		return !isRunning
	})
}
