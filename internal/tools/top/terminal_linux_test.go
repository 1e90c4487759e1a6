package top

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"golang.org/x/sys/unix"
)

// TestMain runs the UI instead of the tests if TOP_TEST is set. The tests start that mode on a
// pseudo-terminal.
func TestMain(m *testing.M) {
	testenv.Reset()
	if how := os.Getenv("TOP_TEST"); how != "" {
		runProgram(how)
		return
	}
	os.Exit(m.Run())
}

func runProgram(how string) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	polls := 0
	err := Run(ctx, Config{
		Sheets: []Sheet{{Name: "rows", Columns: []Column{{Title: "ID"}}}},
		Every:  time.Millisecond,
		Look: func(context.Context) (Data, error) {
			if polls++; polls > 3 && how == "panic" {
				panic("on purpose")
			}
			return Data{Title: "watching", Sheets: make([]Rows, 1)}, nil
		},
	})
	fmt.Println("left:", err)
}

// openPTY returns both ends of a new pseudo-terminal.
func openPTY(t *testing.T) (master, slave *os.File) {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NOCTTY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Skip("no pseudo-terminals available:", err)
	}
	master = os.NewFile(uintptr(fd), "ptmx")
	t.Cleanup(func() { master.Close() })
	if err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if slave, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { slave.Close() })
	if err = unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: 80, Row: 24}); err != nil {
		t.Fatal(err)
	}
	return master, slave
}

func TestTerminalIsRestored(t *testing.T) {
	for _, tt := range []struct {
		how  string
		stop func(p *os.Process, terminal *os.File) error
		want string
	}{
		{"key", func(_ *os.Process, terminal *os.File) error { _, err := terminal.WriteString("q"); return err }, "left: <nil>"},
		{"signal", func(p *os.Process, _ *os.File) error { return p.Signal(syscall.SIGTERM) }, "left: <nil>"},
		{"panic", func(*os.Process, *os.File) error { return nil }, "panic: on purpose"},
	} {
		t.Run(tt.how, func(t *testing.T) {
			t.Parallel()
			terminal, slave := openPTY(t)
			before, err := unix.IoctlGetTermios(int(slave.Fd()), unix.TCGETS)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), "TOP_TEST="+tt.how, "TERM=xterm")
			cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer cmd.Process.Kill()
			_ = terminal.SetReadDeadline(time.Now().Add(20 * time.Second))
			var seen strings.Builder
			read := func(until string) {
				t.Helper()
				buf := make([]byte, 4096)
				for !strings.Contains(seen.String(), until) {
					n, err := terminal.Read(buf)
					if err != nil {
						t.Fatalf("%v before %q in %q", err, until, seen.String())
					}
					seen.Write(buf[:n])
				}
			}
			read("watching")
			if err := tt.stop(cmd.Process, terminal); err != nil {
				t.Fatal(err)
			}
			read(tt.want)
			_, after, _ := strings.Cut(seen.String(), "\x1b[?1049l")
			if !strings.Contains(after, tt.want) {
				t.Errorf("the final message is not on the restored screen: %q", seen.String())
			}
			now, err := unix.IoctlGetTermios(int(slave.Fd()), unix.TCGETS)
			if err != nil || *now != *before {
				t.Errorf("terminal settings = %+v (%v), want %+v", now, err, before)
			}
		})
	}
}
