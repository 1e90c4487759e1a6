package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/mwqueue/mw/cmd/mw/internal/slurmcmd"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	// Disable DNS, so that made-up host names never resolve. Names in /etc/hosts still do.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("DNS is disabled in tests")
	}}
	mw := main
	if os.Getenv(apacheVariable) != "" {
		mw = mwOnApache
	} else if os.Getenv(apiVariable) != "" {
		mw = mwOverAPI
	}
	if slurmcmd.Dispatch(os.Args)[0] != os.Args[0] { // The test binary runs through a link such as sbatch.
		mw()
	}
	if len(os.Args) > 1 && os.Args[1] == "worker" {
		limitDrain()
	}
	if len(os.Args) > 1 && os.Args[1] == "dev" && os.Getenv("MW_SESSION_TIMEOUT") == "" {
		os.Setenv("MW_SESSION_TIMEOUT", "40s") // With the default, a stall of a few seconds interrupts all tasks.
	}
	testscript.Main(m, map[string]func(){"mw": mw, "container": container, "children": startChildren, "receiver": receiveWebhooks})
}

// limitDrain stops a worker that is still running long after an interrupt. At the end of a script, testscript
// interrupts all background processes at once, and waits for them. If the server exits before a worker has
// recorded its last result, that worker waits for a server until it receives a second signal.
func limitDrain() {
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt)
	go func() {
		<-interrupted
		for range time.Tick(30 * time.Second) {
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		}
	}()
}

// TestScript runs the scripts in testdata/script, which specify the CLI's behavior with real
// processes, ports, files and signals.
func TestScript(t *testing.T) {
	testscript.Run(t, scripts("testdata/script"))
}

// TestLongScript runs the scripts that are too slow to repeat over the API and on Apache ZooKeeper.
func TestLongScript(t *testing.T) {
	testscript.Run(t, scripts("testdata/long"))
}

// scripts returns the testscript parameters for a directory of scripts.
func scripts(dir string) testscript.Params {
	return testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			examples, err := filepath.Abs(filepath.Join("..", "..", "examples"))
			if err != nil {
				return err
			}
			env.Setenv("EXAMPLES", examples)
			env.Setenv("MW_CONNECT_TIMEOUT", "1m") // a background server may start slowly
			env.Setenv("MW_ACCESS", "none")        // ignore this machine's access file
			env.Setenv("MW_USER", "-")             // no owner, so that output does not depend on who runs the tests
			env.Setenv("MW_DATA", env.WorkDir+"/data")
			env.Setenv("TMPDIR", env.WorkDir)
			env.Setenv("TMP", env.WorkDir)
			env.Setenv("GORACE", "atexit_sleep_ms=0") // otherwise the race detector delays each exit by a second
			for name, value := range testenv.NoCloudCredentials() {
				env.Setenv(name, value)
			}
			return nil
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "api", "bed": // see TestLongScriptOverAPI and TestInteropBedGuides
				return false, nil
			case "container":
				return inContainer("true").Run() == nil, nil
			case "gpu":
				devices, err := filepath.Glob("/dev/nvidia[0-9]*")
				_, noAMD := os.Stat("/dev/kfd")
				return len(devices) > 0 || noAMD == nil, err
			case "network":
				return exec.Command("unshare", "--net", "ip", "link", "set", "lo", "up").Run() == nil, nil
			}
			return false, fmt.Errorf("no condition %q", name)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":      exits,
			"free":       free,
			"envfile":    envFile,
			"eventually": eventually,
			"certs":      certsCommand,
			"terminal":   onTerminal,
		},
	}
}

// exits implements the script command "exits CODE COMMAND…", which runs a command and checks its
// exit code.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if got := exitCodeOf(ts, args[1:]); got != want {
		ts.Fatalf("%v exited %d, want %d", args[1:], got, want)
	}
}

// exitCodeOf runs a command and returns its exit code.
func exitCodeOf(ts *testscript.TestScript, args []string) int {
	err := ts.Exec(args[0], args[1:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	ts.Check(err)
	return 0
}

// onTerminal implements the script command "terminal COMMAND…". It runs a command with the path of a
// pseudo-terminal in $TTY, and reports what was written there as stdout. The built-in command ttyout can lose
// output, because testscript closes its terminal without draining it.
func onTerminal(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: terminal COMMAND…")
	}
	outside, inside, err := pty.Open()
	ts.Check(err)
	defer outside.Close()
	shown := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(outside) // Linux reports the end as EIO.
		shown <- text
	}()
	ts.Setenv("TTY", inside.Name())
	err = ts.Exec(args[0], args[1:]...)
	inside.Close()
	ts.Stdout().Write(<-shown)
	ts.Check(err)
}

// free implements the script command "free VARIABLE". It sets the variable to an unused address
// that stays reserved until the script ends.
func free(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: free VARIABLE")
	}
	a, err := clustertest.HoldAddress()
	ts.Check(err)
	ts.Defer(a.Release)
	ts.Setenv(args[0], a.String())
}

// envFile implements the script command "envfile VARIABLE FILE". It sets the variable to the file's
// first line.
func envFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: envfile VARIABLE FILE")
	}
	line, _, _ := strings.Cut(ts.ReadFile(args[1]), "\n")
	ts.Setenv(args[0], line)
}

// eventually implements the script command "eventually PATTERN COMMAND…". It reruns the command
// until its output matches, for at most a minute.
func eventually(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: eventually PATTERN COMMAND…")
	}
	pattern, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	end := time.Now().Add(time.Minute)
	for {
		exitCodeOf(ts, args[1:])
		if pattern.MatchString(ts.ReadFile("stdout")) {
			return
		}
		if time.Now().After(end) {
			ts.Fatalf("the output of %v did not match %s within a minute", args[1:], args[0])
		}
		<-time.After(50 * time.Millisecond)
	}
}
