package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestLongInteractive(t *testing.T) {
	params := scripts("testdata/interactive")
	params.Cmds["converse"] = converse
	testscript.Run(t, params)
}

// converse implements the script command "converse COMMAND…". The command must open a shell. converse
// runs it on a terminal, and checks the size, resizing, Ctrl-C and the exit code.
func converse(ts *testscript.TestScript, _ bool, args []string) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = ts.Getenv("WORK"), append(os.Environ(), "TERM=vt100")
	for _, name := range []string{"MW_SERVERS", "MW_ACCESS", "MW_USER", "MW_CONNECT_TIMEOUT"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 30, Cols: 100})
	ts.Check(err)
	defer terminal.Close()
	defer time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	var screen []byte
	exchange := func(input, want string) {
		_, _ = io.WriteString(terminal, input)
		for buffer := make([]byte, 1024); !strings.Contains(string(screen), want); {
			n, err := terminal.Read(buffer)
			if screen = append(screen, buffer[:n]...); err != nil {
				ts.Fatalf("the terminal never showed %q:\n%s", want, screen)
			}
		}
	}
	exchange("echo $TERM $(stty size) ${MW_TASK_ID%-*}\n", "vt100 30 100 task")
	ts.Check(pty.Setsize(terminal, &pty.Winsize{Rows: 40, Cols: 120}))
	exchange("until [ \"$(stty size)\" = '40 120' ]; do sleep 0.05; done; sh -c 'echo $((6 * 7))nd; exec sleep 600'\n", "42nd")
	exchange("\x03", "^C")
	exchange("echo $((7 * 7))th; exit 5\n", "49th")
	go func() { _, _ = io.Copy(io.Discard, terminal) }()
	if _ = cmd.Wait(); cmd.ProcessState.ExitCode() != 5 {
		ts.Fatalf("%v, want exit code 5:\n%s", cmd.ProcessState, screen)
	}
}
