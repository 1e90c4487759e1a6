package submitcmd

import (
	"fmt"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A crontabEntry is one job of a crontab.
type crontabEntry struct {
	Line    int
	Times   string // five fields, or a shortcut such as @daily
	User    string // set only in a system crontab
	Command string
	Stdin   string            // the text after the command's first unescaped %
	Env     map[string]string // the variables that precede the entry
}

var (
	assignment = lazyregexp.New(`^([A-Za-z_][A-Za-z0-9_]*)[ \t]*=[ \t]*(.*?)[ \t]*$`)
	firstField = lazyregexp.New(`^([^ \t]+)[ \t]*`)
)

// parseCrontab returns the entries of a crontab(5), as Vixie cron and cronie read them. In a system
// crontab, a user name follows the times. It does not validate the times.
func parseCrontab(text string, isSystem bool) (entries []crontabEntry, err error) {
	env := make(map[string]string)
	for i, line := range crontabLines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimLeft(line, " \t")
		if line == "" || line[0] == '#' {
			continue
		}
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) {
			return nil, fmt.Errorf("%d: the line is not UTF-8 text", i+1)
		}
		if found := assignment().FindStringSubmatch(line); found != nil {
			env = maps.Clone(env) // earlier entries keep their variables
			env[found[1]] = unquote(found[2])
			continue
		}
		e, ok := parseEntry(line, isSystem)
		if !ok {
			want := "five time fields and a command"
			if isSystem {
				want = "five time fields, a user and a command"
			}
			return nil, fmt.Errorf("%d: want NAME=VALUE, or %s", i+1, want)
		}
		e.Line, e.Env = i+1, env
		entries = append(entries, e)
	}
	return entries, nil
}

// crontabLines splits a text with LF, CRLF or CR line ends. In a text with LF line ends, a CR within a line is data.
func crontabLines(text string) []string {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	if text = strings.TrimRight(text, "\r\n"); !strings.Contains(text, "\n") {
		return strings.Split(text, "\r")
	}
	return strings.Split(text, "\n")
}

// unquote removes a pair of matching quotes around a value.
func unquote(value string) string {
	if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}

func parseEntry(line string, isSystem bool) (e crontabEntry, ok bool) {
	line = strings.TrimPrefix(line, "-") // in cronie, a leading dash only turns off logging
	next := func() string {
		found := firstField().FindStringSubmatch(line)
		if found == nil {
			return ""
		}
		line = line[len(found[0]):]
		return found[1]
	}
	if e.Times = next(); !strings.HasPrefix(e.Times, "@") {
		for range 4 {
			e.Times += " " + next()
		}
	}
	if isSystem {
		e.User = next()
	}
	e.Command, e.Stdin = splitInput(line)
	return e, strings.TrimSpace(e.Command) != ""
}

// splitInput splits a command at its first unescaped percent sign. Each further one is a newline of
// the input, and the input ends with a newline.
func splitInput(text string) (command, stdin string) {
	var parts []string
	var part strings.Builder
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '%':
			parts = append(parts, part.String())
			part.Reset()
		case text[i] == '\\' && i+1 < len(text):
			if i++; text[i] != '%' {
				part.WriteByte('\\')
			}
			part.WriteByte(text[i])
		default:
			part.WriteByte(text[i])
		}
	}
	parts = append(parts, part.String())
	if stdin = strings.Join(parts[1:], "\n"); stdin != "" && !strings.HasSuffix(stdin, "\n") {
		stdin += "\n"
	}
	return parts[0], stdin
}
