package zkshell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Config configures a [Shell]. The zero value of a field selects its default.
type Config struct {
	// Servers is the initial connection string. It is passed to Resolve.
	Servers string

	// Resolve converts a connection string to a client configuration. The string comes from the
	// Servers field or from the "connect" command. The shell overwrites the OnEvent field of the
	// result. Resolve is required.
	Resolve func(servers string) (client.Config, error)

	// Out receives results and watch events, and Err receives everything else. Both are required.
	// Several goroutines write to them, but never concurrently.
	Out, Err io.Writer

	// If Interactive is set, connection events are printed to Out, as in zkCli. Otherwise they are
	// printed to Err, and the events for the initial connect and the final close are omitted.
	Interactive bool

	// Version is the text that the "version" command prints.
	Version string

	// ReadFile reads the file for the command "reconfig -file". Default: every read fails.
	ReadFile func(name string) ([]byte, error)

	// ACL returns the ACL to use when a "create" command specifies none. Default: [client.OpenACL].
	ACL func(ctx context.Context, c *client.Client, path string) []wire.ACL

	// Location is the time zone for the times in a stat. Default: time.Local.
	Location *time.Location
}

// A Shell executes commands one at a time. It is not safe for concurrent use.
type Shell struct {
	cfg Config
	out *lockedWriter // writes to Config.Out, or to the terminal during Interact
	err *lockedWriter

	servers string
	c       *client.Client

	history map[int]string // command history, by line number
	count   int            // number of lines executed
	code    int            // exit code of the last command
	quit    bool

	printWatches atomic.Bool
}

// New returns a shell without a connection.
func New(cfg Config) *Shell {
	if cfg.ReadFile == nil {
		cfg.ReadFile = func(string) ([]byte, error) { return nil, errors.New("no such file or directory") }
	}
	if cfg.ACL == nil {
		cfg.ACL = func(context.Context, *client.Client, string) []wire.ACL { return client.OpenACL }
	}
	if cfg.Location == nil {
		cfg.Location = time.Local
	}
	output := new(sync.Mutex)
	s := &Shell{
		cfg: cfg, out: &lockedWriter{mu: output, w: cfg.Out}, err: &lockedWriter{mu: output, w: cfg.Err},
		servers: cfg.Servers, history: make(map[int]string),
	}
	s.printWatches.Store(true)
	return s
}

// Connect opens a session with [Config.Servers] and waits until it is established. It returns
// [client.ErrNotConnected] if ctx is done first.
func (s *Shell) Connect(ctx context.Context) error {
	if err := s.open(s.servers); err != nil {
		return err
	}
	return s.c.Wait(ctx)
}

// open closes the current session and starts connecting to servers in the background.
func (s *Shell) open(servers string) error {
	cfg, err := s.cfg.Resolve(servers)
	if err != nil {
		return err
	}
	s.Close()
	first := true // needs no lock: connection events come from one goroutine
	cfg.OnEvent = func(e wire.WatcherEvent) {
		if e.Type != wire.EventNone {
			s.printEvent(e, false)
			return
		}
		s.printEvent(e, first)
		first = false
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	s.servers, s.c = servers, c
	go c.Run(context.Background()) // stopped by Close
	return nil
}

// Close ends the session.
func (s *Shell) Close() {
	if s.c != nil {
		s.c.Close()
	}
}

// printEvent prints a watch or connection event. It runs on the client's goroutine.
func (s *Shell) printEvent(e wire.WatcherEvent, first bool) {
	switch {
	case !s.printWatches.Load():
	case e.Type != wire.EventNone || s.cfg.Interactive:
		io.WriteString(s.out, formatEvent(e))
	case !first && e.State != wire.StateClosed:
		io.WriteString(s.err, formatEvent(e))
	}
}

// Do executes one command and returns its exit code.
func (s *Shell) Do(ctx context.Context, words []string) int {
	s.code = 0
	if err := s.dispatch(ctx, words); err != nil {
		s.reportError(ctx, err)
	}
	return s.code
}

// Execute adds line to the history, executes it and returns its exit code. An empty line is
// ignored.
func (s *Shell) Execute(ctx context.Context, line string) int {
	if line == "" {
		return s.code
	}
	s.history[s.count] = line
	s.Do(ctx, Split(line))
	s.count++
	delete(s.history, s.count-maxHistory)
	return s.code
}

// maxHistory is the number of lines that are kept for the "redo" command.
const maxHistory = 10_000

// reportError sets the exit code for err, and prints err unless ctx is done.
func (s *Shell) reportError(ctx context.Context, err error) {
	s.code = exitFailed
	if f, ok := errors.AsType[*commandError](err); ok {
		s.code = f.code
	}
	if ctx.Err() == nil {
		fmt.Fprintln(s.err, err)
	}
}

// dispatch looks up the command named by words[0] and executes it.
func (s *Shell) dispatch(ctx context.Context, words []string) error {
	if len(words) == 0 {
		io.WriteString(s.err, Usage())
		return failf("No command entered")
	}
	name := words[0]
	if name == "help" {
		_, err := io.WriteString(s.out, Usage())
		return err
	}
	if now, ok := aliases[name]; ok {
		fmt.Fprintf(s.err, "The command '%s' has been deprecated. Please use '%s' instead.\n", name, now)
		name = now
	}
	cmd, ok := findCommand(name)
	if _, own := builtinUsage[name]; !ok && !own {
		io.WriteString(s.err, Usage())
		return &commandError{text: "Command not found: Command not found " + name, code: exitNotFound}
	}
	if !ok {
		if err := s.runBuiltin(ctx, name, words[1:]); err != nil || s.quit {
			return err
		}
	}
	if s.c == nil || s.c.Err() != nil {
		fmt.Fprintln(s.out, "Not connected")
		return nil
	}
	if !ok {
		return nil
	}
	inv, err := newInvocation(cmd, words, s.c, s.cfg, s.out, s.err)
	if err != nil {
		return err
	}
	return cmd.run(ctx, inv)
}

// runBuiltin executes a built-in command, which sends no request.
func (s *Shell) runBuiltin(ctx context.Context, name string, args []string) error {
	switch name {
	case "quit":
		s.quit = true
	case "history":
		for i := max(0, s.count-10); i <= s.count; i++ {
			fmt.Fprintf(s.out, "%d - %s\n", i, s.history[i])
		}
	case "redo":
		if len(args) > 0 {
			return s.redo(ctx, args[0])
		}
	case "printwatches":
		if len(args) > 0 {
			s.printWatches.Store(args[0] == "on")
		} else {
			fmt.Fprintf(s.out, "printwatches is %s\n", map[bool]string{true: "on", false: "off"}[s.printWatches.Load()])
		}
	case "connect":
		servers := s.servers
		if len(args) > 0 {
			servers = args[0]
		}
		if err := s.open(servers); err != nil {
			return failf("%v", err)
		}
	}
	return nil
}

// redo executes a line from the history again. In the history, that line takes the place of the
// "redo" command.
func (s *Shell) redo(ctx context.Context, number string) error {
	i, err := strconv.ParseInt(number, 0, 32)
	if err != nil {
		return failf("redo needs the number of a command, got %q", number)
	}
	line, ok := s.history[int(i)]
	if !ok || int(i) >= s.count {
		return failf("Command index out of range")
	}
	words := Split(line)
	if len(words) > 0 && words[0] == "redo" {
		return failf("No redoing redos")
	}
	s.history[s.count] = line
	s.Do(ctx, words)
	return nil
}

// A lockedWriter serializes writes to an underlying writer.
type lockedWriter struct {
	mu *sync.Mutex // protects w and serializes writes; shared by the shell's two writers
	w  io.Writer
}

func (w *lockedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.w.Write(b)
}

// redirect replaces the underlying writer.
func (w *lockedWriter) redirect(to io.Writer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.w = to
}

// maxLine is the maximum length of a script line. It exceeds the size limit of a znode.
const maxLine = 4 << 20

// Script executes the lines of r until EOF, a "quit" command, or the cancellation of ctx. Like
// zkCli, it returns the exit code of the last command. It returns an error only if reading fails or
// ctx is cancelled, not if a command fails.
func (s *Shell) Script(ctx context.Context, r io.Reader) (int, error) {
	lines := make(chan string)
	done := make(chan error, 1)
	go func() { // exits at the end of r, or with the process if r blocks forever
		in := bufio.NewScanner(r)
		in.Buffer(nil, maxLine)
		for in.Scan() {
			select {
			case lines <- strings.TrimSuffix(in.Text(), "\r"):
			case <-ctx.Done():
				return
			}
		}
		done <- in.Err()
	}()
	for !s.quit {
		select {
		case line := <-lines:
			s.Execute(ctx, line)
		case err := <-done:
			if err != nil {
				err = fmt.Errorf("read script: %w", err)
			}
			return s.code, err
		case <-ctx.Done():
			return s.code, context.Cause(ctx)
		}
	}
	return s.code, nil
}
