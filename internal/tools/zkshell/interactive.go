package zkshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/term"
)

// A Terminal is the terminal of an interactive shell.
type Terminal struct {
	io.ReadWriter

	// Raw switches the terminal to raw mode and returns a function that restores the previous mode.
	Raw func() (restore func(), err error)

	// Size returns the number of columns and rows.
	Size func() (width, height int, err error)

	// History stores entered lines for the arrow keys. Default: the last 100 lines, in memory.
	History term.History
}

// Interact runs an interactive prompt and returns the exit code of the last command. It returns
// after the "quit" command, after Ctrl-D or Ctrl-C at the prompt, or when ctx is done.
func (s *Shell) Interact(ctx context.Context, t Terminal) (int, error) {
	screen := term.NewTerminal(t, "")
	if t.History != nil {
		screen.History = t.History
	}
	screen.AutoCompleteCallback = func(line string, pos int, key rune) (string, int, bool) {
		if key != '\t' {
			return "", 0, false
		}
		return s.completeLine(ctx, screen, line, pos)
	}
	s.out.redirect(sanitizingWriter{screen})
	s.err.redirect(sanitizingWriter{screen})
	defer s.out.redirect(s.cfg.Out)
	defer s.err.redirect(s.cfg.Err)
	fmt.Fprintln(s.out, "Welcome to ZooKeeper!")
	for !s.quit && ctx.Err() == nil {
		line, err := s.readLine(ctx, screen, t)
		if err == io.EOF {
			return s.code, nil
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil && !errors.Is(err, term.ErrPasteIndicator) {
			return s.code, fmt.Errorf("read terminal: %w", err)
		}
		s.Execute(ctx, strings.TrimRight(line, "\r\n"))
	}
	return s.code, context.Cause(ctx)
}

// readLine prints the prompt and reads a line. The terminal is in raw mode only during the read, so
// that Ctrl-C can interrupt a slow command. If ctx is done first, readLine restores the terminal
// and returns, but the read continues in the background.
func (s *Shell) readLine(ctx context.Context, screen *term.Terminal, t Terminal) (string, error) {
	restore, err := t.Raw()
	if err != nil {
		return "", err
	}
	defer restore()
	if w, h, err := t.Size(); err == nil && w > 0 && h > 0 {
		screen.SetSize(w, h)
	}
	screen.SetPrompt(s.prompt())
	type input struct {
		line string
		err  error
	}
	read := make(chan input, 1)
	go func() { // exits after reading a line, or with the process
		line, err := screen.ReadLine()
		read <- input{line, err}
	}()
	select {
	case in := <-read:
		return in.line, in.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// prompt returns the prompt in zkCli's format.
func (s *Shell) prompt() string {
	state := "CLOSED"
	switch {
	case s.c == nil:
		state = "NOT_CONNECTED"
	case s.c.Err() != nil:
	case !s.c.Connected():
		state = "CONNECTING"
	case s.c.Session().ReadOnly:
		state = "CONNECTEDREADONLY"
	default:
		state = "CONNECTED"
	}
	return fmt.Sprintf("[zk: %s(%s) %d] ", s.servers, state, s.count)
}

// completionTimeout limits how long tab completion waits for the server.
const completionTimeout = 2 * time.Second

// completeLine completes the word at the cursor, or lists the candidates if it is ambiguous.
func (s *Shell) completeLine(ctx context.Context, screen *term.Terminal, line string, pos int) (string, int, bool) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	word, replacement, candidates := complete(line[:pos], func(parent string) []string {
		if s.c == nil || !s.c.Connected() {
			return nil
		}
		names, _, _ := s.c.Children(ctx, parent, false)
		return names
	})
	if word == replacement {
		if len(candidates) > 0 {
			fmt.Fprintf(sanitizingWriter{screen}, "%s\n", strings.Join(candidates[:min(len(candidates), 200)], "   "))
		}
		return "", 0, false
	}
	done := line[:pos-len(word)] + replacement
	return done + line[pos:], len(done), true
}

// A sanitizingWriter replaces control characters other than newline and tab, so that znode data
// cannot send escape sequences to the terminal.
type sanitizingWriter struct{ w io.Writer }

func (p sanitizingWriter) Write(b []byte) (int, error) {
	clean := strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || !unicode.IsControl(r) {
			return r
		}
		return unicode.ReplacementChar
	}, string(b))
	if _, err := io.WriteString(p.w, clean); err != nil {
		return 0, err
	}
	return len(b), nil
}

// complete performs tab completion on the text to the left of the cursor. The last word of that
// text is a command name or a path. The children function lists the children of a znode. The
// results are the word, its replacement and, if the word is ambiguous, the candidates.
func complete(before string, children func(parent string) []string) (word, replacement string, candidates []string) {
	word = before[strings.LastIndexAny(before, " \t")+1:]
	if strings.TrimLeft(before, " \t") == word {
		return completeFrom(word, "", commandNames(), " ")
	}
	path := strings.TrimLeft(word, `"'`)
	if !strings.HasPrefix(path, "/") {
		return word, word, nil
	}
	slash := strings.LastIndexByte(path, '/')
	parent := path[:max(slash, 1)]
	found := children(parent)
	slices.Sort(found)
	lead := word[:len(word)-len(path)+slash+1]
	return completeFrom(word, lead, found, "")
}

// completeFrom completes a word from a list of names. The lead parameter is a prefix of the word
// that is excluded from matching. If exactly one name matches, the suffix is appended to it. The
// results are the same as for [complete].
func completeFrom(word, lead string, names []string, suffix string) (string, string, []string) {
	start := word[len(lead):]
	var matches []string
	for _, n := range names {
		if strings.HasPrefix(n, start) {
			matches = append(matches, n)
		}
	}
	switch len(matches) {
	case 0:
		return word, word, nil
	case 1:
		return word, lead + matches[0] + suffix, nil
	}
	common := matches[0]
	for _, n := range matches[1:] {
		for !strings.HasPrefix(n, common) {
			common = common[:len(common)-1]
		}
	}
	return word, lead + strings.ToValidUTF8(common, ""), matches
}
