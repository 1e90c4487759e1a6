package srun

import (
	"errors"
	"io"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/mwqueue/mw/internal/launch/step"
)

// Attach connects the process to the agent of an interactive task until the task's command has exited.
// With wantsTerminal, the command gets a pseudo-terminal if stdin is a terminal. Attach calls
// stopOwnSignals once it forwards signals to the command.
func Attach(key step.PrivateKey, agent step.Endpoint, p Process, wantsTerminal bool, stopOwnSignals func()) error {
	s := &session{Process: p, isAttached: true, hasTerminal: wantsTerminal && isTerminal(p.Stdin)}
	defer s.takeSignals()()
	stopOwnSignals()
	_, err := s.relay(key, agent, step.Request{Env: []string{"TERM=" + p.getenv("TERM")}}, p.Stdin)
	return err
}

// Join is like [Attach] for a guest agent, which runs srun with the request's arguments. It returns srun's exit code.
func Join(key step.PrivateKey, agent step.Endpoint, req step.Request, p Process, wantsTerminal bool) (code int, err error) {
	if len(agent.Addrs) == 0 { // Such an endpoint stands for this machine.
		return 1, errors.New("the job's worker has reported no address")
	}
	s := &session{Process: p, isAttached: true, isGuest: true, hasTerminal: wantsTerminal && isTerminal(p.Stdin)}
	defer s.takeSignals()()
	if isInBackground(p.Stdin) && !s.hasTerminal { // Reading the terminal would stop this process.
		return s.relay(key, agent, req, strings.NewReader(""))
	}
	return s.relay(key, agent, req, p.Stdin)
}

// relay connects the process's streams to the only rank of an agent.
func (s *session) relay(key step.PrivateKey, agent step.Endpoint, req step.Request, stdin io.Reader) (code int, err error) {
	req.Ranks = []step.Rank{{Stdin: true}}
	out := &outputs{byRank: [][2]*lineWriter{{{to: s.Stdout, unbuffered: true}, {to: s.Stderr, unbuffered: true}}}}
	return s.launch(key, []step.Target{{Name: "the task's worker", Endpoint: agent, Request: req}}, stdin, out, 0)
}

// isInBackground reports whether f is this process's terminal, and another process group is in its foreground.
func isInBackground(f *os.File) bool {
	group, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	return err == nil && group != syscall.Getpgrp()
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func windowOf(terminal *os.File) step.Window {
	columns, rows, _ := term.GetSize(int(terminal.Fd()))
	return step.Window{Rows: uint16(rows), Columns: uint16(columns)}
}

// makeRaw makes the terminal pass every key to the remote command.
func makeRaw(terminal *os.File) (restore func(), err error) {
	fd := int(terminal.Fd())
	before, err := term.MakeRaw(fd)
	return func() { _ = term.Restore(fd, before) }, err
}
