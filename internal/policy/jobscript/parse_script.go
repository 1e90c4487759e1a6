package jobscript

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

// A Script is a parsed batch script.
type Script struct {
	Name string // base name of the file
	Text []byte // the content, without a byte-order mark and with Unix line endings

	// Interpreter holds the program from the #! line, and its argument if there is one.
	Interpreter []string

	Lines  []Line // #MW directives
	Sbatch []Line // #SBATCH directives

	// Doubts holds warnings about likely mistakes. Each starts with a line number.
	Doubts []string

	lateLine int // the number of the first #MW line after the first command, or 0
}

// A Line is one #MW or #SBATCH directive at the top of a script.
type Line struct {
	Number int      // one-based line number
	Words  []string // the words after #MW or #SBATCH
}

// noBreak is the no-break space, which text copied from web pages often contains.
const noBreak = "\u00a0"

// Read parses a script, converting UTF-16 and Windows or classic Mac line endings. Errors include
// the line number but not the file name.
func Read(file string, text []byte) (Script, error) {
	s := Script{Name: path.Base(file)}
	text, err := toUnix(text)
	if err != nil {
		return s, err
	}
	s.Text = text
	first, _, _ := strings.Cut(string(text), "\n")
	if s.Interpreter, err = interpreter(s.Name, first); err != nil {
		return s, err
	}
	err = s.readDirectives()
	s.warnGridEngine()
	return s, err
}

// readDirectives collects the directives that precede the script's first command.
func (s *Script) readDirectives() error {
	top, number := true, 0
	for line := range strings.Lines(string(s.Text)) {
		number++
		line = strings.TrimSuffix(line, "\n")
		top = top && isHeaderLine(line)
		// A later "#!" line starts an embedded script, for example in a here-document.
		if !top && strings.HasPrefix(line, "#!") {
			return nil
		}
		if strings.HasPrefix(strings.TrimLeft(line, " \t"), noBreak) {
			s.warn(number, "begins with a no-break space, probably copied from a web page: replace it with a normal space")
		}
		s.checkForeignLine(number, line, top)
		if strings.HasPrefix(line, "#SLURM -") { // sbatch still accepts this old prefix
			line = "#SBATCH" + strings.TrimPrefix(line, "#SLURM")
		}
		for mark, lines := range map[string]*[]Line{"#MW": &s.Lines, "#SBATCH": &s.Sbatch} {
			rest, ok := strings.CutPrefix(strings.ReplaceAll(line, noBreak, " "), mark)
			if !ok || rest != "" && !strings.ContainsAny(rest[:1], " \t-") {
				continue
			}
			if !top {
				if s.warn(number, lateDirective); mark == "#MW" {
					s.lateLine = cmp.Or(s.lateLine, number)
				}
				continue
			}
			words, err := splitWords(rest, mark == "#SBATCH")
			if err != nil {
				return fmt.Errorf("line %d: %w", number, err)
			}
			*lines = append(*lines, Line{number, words})
		}
	}
	return nil
}

// isHeaderLine reports whether a line is blank or a comment, so that directives may follow it.
func isHeaderLine(line string) bool {
	line = strings.TrimLeft(line, " \t")
	return strings.HasPrefix(line, "#") || strings.TrimSpace(line) == ""
}

// checkForeignLine warns about a directive of another scheduler that has no effect.
func (s *Script) checkForeignLine(number int, line string, top bool) {
	for _, mark := range []string{pbsMark, lsfMark} {
		if _, ok := cutForeignMark(line, mark); ok && !top {
			s.warn(number, lateDirective)
		}
	}
}

// warnGridEngine names the script's directives for Grid Engine (SGE), which are not translated.
func (s *Script) warnGridEngine() {
	lines := s.foreignLines("#$")
	var options []string
	for _, line := range lines[:min(len(lines), 20)] {
		options = append(options, fmt.Sprintf("%.40s", strings.Join(line.Words, " ")))
	}
	if len(lines) > 0 {
		s.warn(lines[0].Number, "starts directives for Grid Engine (SGE), which are ignored: "+strings.Join(options, ", "))
	}
}

// CheckDirectives rejects a #MW line after the first command, and a Grid Engine array or dependency that no flag
// replaces. The command sbatch skips this check, because Slurm ignores those lines too.
func (s Script) CheckDirectives(isArray, hasDependencies bool) error {
	if s.lateLine > 0 {
		return fmt.Errorf("line %d %s: move it up, or write ##MW", s.lateLine, lateDirective)
	}
	for _, line := range s.foreignLines("#$") {
		switch {
		case len(s.Sbatch) > 0: // The script was written for both schedulers.
		case slices.Contains(line.Words, "-t") && !isArray:
			return fmt.Errorf("line %d defines an array of Grid Engine, which mw does not translate: add --array, and read $MW_INDEX", line.Number)
		case slices.Contains(line.Words, "-hold_jid") && !hasDependencies:
			return fmt.Errorf("line %d has a dependency of Grid Engine, which mw does not translate: add --after, or delete the line", line.Number)
		}
	}
	return nil
}

const lateDirective = "is a comment, not a directive, because it comes after the first command"

// warn adds a warning to s.Doubts, unless an earlier line has the same warning.
func (s *Script) warn(line int, what string) {
	if !slices.ContainsFunc(s.Doubts, func(known string) bool { return strings.HasSuffix(known, what) }) {
		s.Doubts = append(s.Doubts, fmt.Sprintf("line %d %s", line, what))
	}
}

// toUnix converts UTF-16 to UTF-8, removes a byte-order mark and converts line endings to LF. It
// rejects empty and binary files.
func toUnix(text []byte) ([]byte, error) {
	order, wide := unicode.LittleEndian, true
	switch {
	case bytes.HasPrefix(text, []byte("\xff\xfe")), bytes.HasPrefix(text, []byte("#\x00!\x00")):
	case bytes.HasPrefix(text, []byte("\xfe\xff")), bytes.HasPrefix(text, []byte("\x00#\x00!")):
		order = unicode.BigEndian
	default:
		wide = false
	}
	if wide {
		var err error
		if text, err = unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(text); err != nil {
			return nil, fmt.Errorf("begins as UTF-16 but is not valid UTF-16: %w", err)
		}
	}
	text = bytes.TrimPrefix(text, []byte("\xef\xbb\xbf"))
	switch end := bytes.IndexByte(text, '\n'); {
	case end < 0: // classic Mac OS line endings
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	case end > 0 && text[end-1] == '\r':
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	}
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("is empty")
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("is not a text file: to run a binary, use mw submit --here -- ./program")
	}
	return text, nil
}

// languages maps file extensions to interpreters, for hints in error messages.
var languages = map[string]string{
	".py": "python3", ".r": "Rscript", ".pl": "perl", ".rb": "ruby", ".jl": "julia", ".js": "node", ".lua": "lua", ".php": "php", ".m": "octave",
}

// interpreter parses the #! line as Linux does: a program, followed by at most one argument. As in
// a shell, a script without a #! line runs with sh, unless its extension suggests another language.
func interpreter(name, line string) ([]string, error) {
	rest, ok := strings.CutPrefix(line, "#!")
	if !ok {
		if language := languages[strings.ToLower(path.Ext(name))]; language != "" {
			return nil, fmt.Errorf("has no #! line: add #!/usr/bin/env %s as its first line", language)
		}
		return []string{"/bin/sh"}, nil
	}
	program, argument, _ := strings.Cut(strings.ReplaceAll(strings.Trim(rest, " \t\r"), "\t", " "), " ")
	if program == "" {
		return nil, errors.New("line 1: #! names no program")
	}
	if argument = strings.Trim(argument, " "); argument != "" {
		return []string{program, argument}, nil
	}
	return []string{program}, nil
}

// Bash reports whether the script's interpreter is bash.
func (s Script) Bash() bool {
	words := strings.Fields(strings.Join(s.Interpreter, " ")) // also matches "env -S bash -e"
	return slices.ContainsFunc(words, func(word string) bool { return path.Base(word) == "bash" })
}

// splitWords splits a directive into words. Quotes group words, a backslash escapes the next
// character, and "#" starts a comment. If the sbatch parameter is true, two more rules apply: "#"
// starts a comment even inside a word, and a backslash escapes even inside single quotes.
func splitWords(line string, sbatch bool) (words []string, err error) {
	var word strings.Builder
	begun, escaped, quote := false, false, rune(0)
	for _, r := range line {
		switch {
		case escaped:
			escaped = false
			word.WriteRune(r)
		case r == '\\' && (sbatch || quote != '\''):
			escaped, begun = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			quote, begun = r, true
		case r == '#' && (sbatch || !begun):
			if begun {
				words = append(words, word.String())
			}
			return words, nil
		case r == ' ' || r == '\t' || r == '\r':
			if begun {
				words = append(words, word.String())
			}
			word.Reset()
			begun = false
		default:
			begun = true
			word.WriteRune(r)
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("missing closing %c", quote)
	}
	if begun {
		words = append(words, word.String())
	}
	return words, nil
}
