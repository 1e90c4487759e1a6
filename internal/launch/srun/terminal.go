package srun

import (
	"os"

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
	target := step.Target{Name: "the task's worker", Endpoint: agent}
	target.Env, target.Ranks = []string{"TERM=" + p.getenv("TERM")}, []step.Rank{{Stdin: true}}
	out := &outputs{byRank: [][2]*lineWriter{{{to: p.Stdout, unbuffered: true}, {to: p.Stderr, unbuffered: true}}}}
	_, err := s.launch(key, []step.Target{target}, p.Stdin, out, 0)
	return err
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
