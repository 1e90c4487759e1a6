package cmdline

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

// A Listing is a list of rows that can be printed in every output format.
type Listing[T any] struct {
	Rows   []T
	Header []string
	Cells  func(T) []string // returns one cell per Header column
	ID     func(T) string
	JSON   func(T) any // returns the row's JSON form, if that is not the row itself; released fields must stay

	Truncate bool // on a terminal, truncate each row to the terminal's width
	// Optional lists the columns that are hidden when they are empty. On a narrow terminal, the
	// first of them is dropped even if it has content.
	Optional []string
}

// Print writes the listing in the format selected by --output.
func (l Listing[T]) Print(c *cli.Context) error {
	if IsTableOutput(c) {
		return l.Table(c.App.Writer)
	}
	return l.PrintAll(c, func(yield func(T, error) bool) {
		for _, r := range l.Rows {
			if !yield(r, nil) {
				return
			}
		}
	})
}

// PrintAll streams the given rows in the machine-readable format selected by --output. It ignores
// l.Rows. Rows that were written before an error remain in the output.
func (l Listing[T]) PrintAll(c *cli.Context, rows iter.Seq2[T, error]) error {
	return l.PrintAs(c, Global(c, "output"), rows)
}

// PrintAs is like PrintAll with an explicit format.
func (l Listing[T]) PrintAs(c *cli.Context, format string, rows iter.Seq2[T, error]) (err error) {
	w := bufio.NewWriter(console.EscapeOnTerminal(c.App.Writer))
	defer func() { err = cmp.Or(err, w.Flush()) }()
	if l.JSON == nil {
		l.JSON = func(r T) any { return r }
	}
	var write func(T) error
	switch format {
	case "json":
		before := "[\n  "
		write = func(r T) error {
			text, err := json.MarshalIndent(l.JSON(r), "  ", "  ")
			if err != nil {
				return err
			}
			_, err = w.WriteString(before + string(text))
			before = ",\n  "
			return err
		}
		defer func() {
			switch {
			case err != nil:
			case before[0] == '[':
				_, err = w.WriteString("[]\n")
			default:
				_, err = w.WriteString("\n]\n")
			}
		}()
	case "jsonl":
		enc := json.NewEncoder(w)
		write = func(r T) error { return enc.Encode(l.JSON(r)) }
	case "id":
		toTerminal := console.Width(c.App.Writer) > 0
		write = func(r T) error {
			id := l.ID(r)
			if toTerminal { // an ID can be a file name, which may contain control characters
				id = console.Sanitize(id)
			}
			_, err := fmt.Fprintln(w, id)
			return err
		}
	default:
		return badOutput(c, format)
	}
	for r, err := range rows {
		if err == nil {
			err = write(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// WriteJSON writes v as indented JSON, the format of --output json.
func WriteJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(console.EscapeOnTerminal(w))
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

func (l Listing[T]) Table(w io.Writer) error {
	most := 0
	if l.Truncate {
		most = console.Width(w)
	}
	_, err := io.WriteString(w, l.text(most))
	return err
}

// minLastColumn is the minimum width of a table's last column. If less space remains, the first
// optional column is dropped.
const minLastColumn = 16

// text formats the table. The most parameter is the terminal's width in columns, or 0 to disable
// truncation.
func (l Listing[T]) text(most int) string {
	lines := [][]string{l.Header}
	for _, r := range l.Rows {
		lines = append(lines, l.Cells(r))
	}
	for _, name := range l.Optional {
		i := slices.Index(lines[0], name)
		if slices.ContainsFunc(lines[1:], func(cells []string) bool { return cells[i] != "" }) {
			continue
		}
		dropColumn(lines, i)
	}
	text := align(lines, most)
	if most == 0 || len(l.Optional) == 0 {
		return text
	}
	last := strings.Index(text, "  "+l.Header[len(l.Header)-1])
	if i := slices.Index(lines[0], l.Optional[0]); i >= 0 && last+2 > most-minLastColumn {
		dropColumn(lines, i)
		text = align(lines, most)
	}
	return console.TruncateLines(text, most)
}

func dropColumn(lines [][]string, i int) {
	for n := range lines {
		lines[n] = slices.Concat(lines[n][:i], lines[n][i+1:])
	}
}

// align pads the cells into columns.
func align(lines [][]string, most int) string {
	var text strings.Builder
	tw := console.NewTable(&text)
	for _, cells := range lines {
		for i := range cells {
			if cells[i] = console.Sanitize(cells[i]); most > 0 && i < len(cells)-1 {
				cells[i] = console.TruncateMiddle(cells[i], max(20, most/5)) // leave space for the last column
			}
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	_ = tw.Flush() // writing to memory cannot fail
	return text.String()
}

// IsTableOutput reports whether --output selects the human-readable table.
func IsTableOutput(c *cli.Context) bool {
	format := Global(c, "output")
	return format == "" || format == "table"
}

// IsJSONOutput reports whether --output selects json or jsonl.
func IsJSONOutput(c *cli.Context) bool {
	format := Global(c, "output")
	return format == "json" || format == "jsonl"
}

// CheckOutput validates --output, so that a command can fail before it has any effect.
func CheckOutput(c *cli.Context) error {
	switch format := Global(c, "output"); format {
	case "", "table", "json", "jsonl", "id":
		return nil
	default:
		return badOutput(c, format)
	}
}

func badOutput(c *cli.Context, format string) error {
	return Usagef(c, "--output: %q is not one of table, json, jsonl, id", format)
}
