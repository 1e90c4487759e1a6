package servercmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/security/access/acl"
	"github.com/mwqueue/mw/internal/tools/zkshell"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func ZkCommand() *cli.Command {
	return &cli.Command{
		Name:      "zk",
		Usage:     "inspect and edit znodes with zkCli's commands",
		UsageText: "mw zk [flags] [COMMAND [ARGUMENTS]]",
		Description: `With a command, runs it and exits like zkCli.sh: 1 if the server rejected the
command, 127 if the command is unknown. Without a command, starts an interactive
shell with history and tab completion, or reads a script from stdin. Type "help"
to list the commands.

Ephemeral znodes and watches last until the shell exits. If the cluster enforces
access control, a znode that is created without an ACL gets the queue's ACL for
its path.

Examples:
   mw zk
   mw zk ls -R /tasks
   mw zk create /config '{"retries": 3}'
   mw zk get -s /config
   mw zk --servers zk1:2181,zk2:2181/app < script`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "history", Usage: "store the shell's history in `FILE`; \"\" disables it", DefaultText: "mw/zk_history in the user's state directory"},
		}, cmdline.ServiceFlags()...),
		Action: runZK,
	}
}

func runZK(c *cli.Context) error {
	log, err := cmdline.NewLogger(c, zerolog.WarnLevel)
	if err != nil {
		return err
	}
	servers, _, err := connect.ZKClientConfig(c, log, "")
	if err != nil {
		return err
	}
	interactive := !c.Args().Present() && term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stdout.Fd()))
	sh := zkshell.New(zkshell.Config{
		Servers: servers,
		Resolve: func(servers string) (client.Config, error) {
			_, cfg, err := connect.ZKClientConfig(c, log, servers)
			return cfg, err
		},
		Out: c.App.Writer, Err: os.Stderr, Interactive: interactive,
		Version: "mw " + cmdline.Version(c), ReadFile: os.ReadFile, ACL: acl.Of,
	})
	defer sh.Close()
	if err := connect.WithTimeout(c, sh.Connect); c.Context.Err() != nil {
		return context.Cause(c.Context)
	} else if err != nil {
		return connect.ExplainMissingTLS(c, connect.UnreachableError(err))
	}
	switch {
	case c.Args().Present():
		return zkExit(c, sh.Do(c.Context, c.Args().Slice()), nil)
	case interactive:
		return interactZK(c, sh)
	}
	code, err := sh.Script(c.Context, os.Stdin)
	return zkExit(c, code, err)
}

// zkExit returns the result of "mw zk": err or the context's cancellation cause if there is one,
// and otherwise an error that makes mw exit with the given code.
func zkExit(c *cli.Context, code int, err error) error {
	return cmp.Or(err, context.Cause(c.Context), cmdline.Exit(code))
}

// interactZK runs the shell interactively on this process's terminal.
func interactZK(c *cli.Context, sh *zkshell.Shell) error {
	in := int(os.Stdin.Fd())
	t := zkshell.Terminal{
		ReadWriter: terminal{},
		Raw: func() (func(), error) {
			old, err := term.MakeRaw(in)
			return func() { term.Restore(in, old) }, err
		},
		Size: func() (int, int, error) { return term.GetSize(in) },
	}
	if name := historyFile(c); name != "" {
		h, err := openHistory(name)
		if err != nil {
			console.Notef("cannot save the history: %v", err)
		} else {
			defer h.Close()
			t.History = h
		}
	}
	code, err := sh.Interact(c.Context, t)
	return zkExit(c, code, err)
}

// terminal combines stdin and stdout into an io.ReadWriter.
type terminal struct{}

func (terminal) Read(b []byte) (int, error) { return os.Stdin.Read(b) }

func (terminal) Write(b []byte) (int, error) { return os.Stdout.Write(b) }

// A history is the command history of "mw zk". It is kept in memory and appended to a file. It
// implements term.History.
type history struct {
	lines []string // oldest first
	file  *os.File // nil after a write has failed
}

// keptHistory is the number of lines that are loaded at start-up. The file may grow to twice that
// length.
const keptHistory = 1000

// openHistory loads a history file. It creates a missing file and truncates a long one.
func openHistory(name string) (*history, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(name)
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	h := &history{lines: strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })}
	if n := len(h.lines); n > keptHistory {
		h.lines = h.lines[n-keptHistory:]
		if n > 2*keptHistory {
			if err := replaceFile(name, strings.Join(h.lines, "\n")+"\n"); err != nil {
				return nil, err
			}
		}
	}
	h.file, err = os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	return h, err
}

// replaceFile replaces a file atomically, because another shell may be reading it.
func replaceFile(name, content string) error {
	tmp := fmt.Sprintf("%s.%d", name, os.Getpid())
	if err := os.WriteFile(tmp, []byte(content), 0o600); err != nil {
		return err
	}
	return os.Rename(tmp, name)
}

// Add appends a line, unless it repeats the previous line. Lines with the "addauth" command contain
// passwords, so they are not written to the file.
func (h *history) Add(line string) {
	words := strings.Fields(line)
	if len(words) == 0 || len(h.lines) > 0 && h.lines[len(h.lines)-1] == line {
		return
	}
	h.lines = append(h.lines, line)
	if over := len(h.lines) - 2*keptHistory; over > 0 {
		h.lines = slices.Delete(h.lines, 0, over)
	}
	if h.file == nil || words[0] == "addauth" {
		return
	}
	if _, err := fmt.Fprintln(h.file, line); err != nil {
		h.Close()
	}
}

// Len returns the number of lines. The At method counts from the newest line.
func (h *history) Len() int { return len(h.lines) }

func (h *history) At(i int) string { return h.lines[len(h.lines)-1-i] }

func (h *history) Close() {
	if h.file != nil {
		h.file.Close()
		h.file = nil
	}
}

// historyFile returns the history's path: --history, or a file in the XDG state directory.
func historyFile(c *cli.Context) string {
	if c.IsSet("history") {
		return c.String("history")
	}
	state := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(state) {
		home, err := os.UserHomeDir()
		if err != nil {
			return ""
		}
		state = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(state, "mw", "zk_history")
}
