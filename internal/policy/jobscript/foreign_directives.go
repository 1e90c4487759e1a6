package jobscript

import (
	"fmt"
	"slices"
	"strings"
)

// The directives of PBS and LSF are translated to sbatch options, and #SBATCH directives override them.

const (
	pbsMark = "#PBS"
	lsfMark = "#BSUB"
)

// A dialect describes the options of another scheduler.
type dialect struct {
	mark     string
	switches string // the options without a value, separated by spaces

	// translate applies one option by calling [jobBuilder.apply]. It returns false for an option that it
	// does not support.
	translate func(j *jobBuilder, name, value string) (bool, error)

	finish func(j *jobBuilder) // runs after the last directive
}

// foreignLines returns the directives with the given mark that precede the script's first command.
// The words of a line with an unclosed quote are split at spaces.
func (s Script) foreignLines(mark string) (lines []Line) {
	number := 0
	for line := range strings.Lines(string(s.Text)) {
		if number++; !isHeaderLine(line) {
			break
		}
		if rest, ok := cutForeignMark(line, mark); ok {
			words, err := splitWords(rest, false)
			if err != nil {
				words = strings.Fields(rest)
			}
			lines = append(lines, Line{number, words})
		}
	}
	return lines
}

// cutForeignMark returns the options of a directive. A comment such as "#PBS settings" is no directive.
func cutForeignMark(line, mark string) (options string, ok bool) {
	rest, ok := strings.CutPrefix(strings.ReplaceAll(line, noBreak, " "), mark)
	rest = strings.TrimSpace(rest)
	return rest, ok && len(rest) > 1 && rest[0] == '-' && rest[1] != '-'
}

func ignoresForeign(lines []Line) bool {
	return slices.ContainsFunc(lines, func(l Line) bool { return slices.Contains(l.Words, "--ignore-pbs") })
}

func (j *jobBuilder) readForeign(lines []Line, d dialect) error {
	for _, line := range lines {
		j.line = line.Number
		for words := line.Words; len(words) > 0; {
			name, value := words[0], ""
			switch words = words[1:]; {
			case len(name) < 2 || name[0] != '-', slices.Contains(strings.Fields(d.switches), name):
			case len(name) > 2 && (d.mark == pbsMark || strings.ContainsAny(name[2:], "0123456789")):
				name, value = name[:2], name[2:]
			case len(words) > 0:
				value, words = words[0], words[1:]
			}
			known, err := d.translate(j, name, value)
			if err != nil {
				return atLine(line.Number, fmt.Errorf("%s %s: %w", d.mark, name, err))
			}
			if !known {
				j.ignoreForeign(d.mark, name, value)
			}
		}
	}
	if len(lines) > 0 {
		d.finish(j)
	}
	return nil
}

func (j *jobBuilder) ignoreForeign(words ...string) {
	j.ignore(strings.TrimSpace(strings.Join(words, " ")), "")
}

// apply applies an sbatch option on behalf of a foreign directive.
func (j *jobBuilder) apply(option string, value any) (bool, error) {
	word := "--" + option
	if value != nil {
		word += fmt.Sprint("=", value)
	}
	return true, j.readLine([]string{word})
}
