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
	"text/tabwriter"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

// A Listing is rows that can be shown in each of the output formats.
type Listing[T any] struct {
	Rows   []T
	Header []string
	Cells  func(T) []string // one for each of header
	ID     func(T) string
	JSON   func(T) any // what JSON shows of a row; fields are only ever added

	Truncate bool     // a terminal shows one line for each row, cut at its edge
	Optional []string // columns to show only if some row has something there; the first gives way in a narrow terminal
}

// Print writes the listing as --output says.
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

// PrintAll writes rows for programs, each as it comes, in place of the listing's own. What was
// written before an error stays.
func (l Listing[T]) PrintAll(c *cli.Context, rows iter.Seq2[T, error]) error {
	return l.PrintAs(c, Global(c, "output"), rows)
}

// PrintAs is printAll in that format.
func (l Listing[T]) PrintAs(c *cli.Context, format string, rows iter.Seq2[T, error]) (err error) {
	w := bufio.NewWriter(c.App.Writer)
	defer func() { err = cmp.Or(err, w.Flush()) }()
	var write func(T) error
	switch format {
	case "json":
		before := "[\n  "
		write = func(r T) error {
			text, err := marshalIndented(l.JSON(r))
			if err != nil {
				return err
			}
			_, err = w.WriteString(before + text)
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
			if toTerminal { // a file, for example, can have any name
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

// marshalIndented returns v as WriteJSON writes it in a list.
func marshalIndented(v any) (string, error) {
	var text strings.Builder
	enc := json.NewEncoder(&text)
	enc.SetIndent("  ", "  ")
	err := enc.Encode(v)
	return strings.TrimSuffix(text.String(), "\n"), err
}

// WriteJSON writes v as --output json does.
func WriteJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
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

// lastRoom is how many columns of a terminal the last column gets before the first rare one does.
const lastRoom = 16

// text returns the table for a terminal of that many columns; with 0 nothing is cut.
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
	if i := slices.Index(lines[0], l.Optional[0]); i >= 0 && last+2 > most-lastRoom {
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

// align puts the cells below each other.
func align(lines [][]string, most int) string {
	var text strings.Builder
	tw := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, cells := range lines {
		for i := range cells {
			if cells[i] = console.Sanitize(cells[i]); most > 0 && i < len(cells)-1 {
				cells[i] = console.TruncateMiddle(cells[i], max(20, most/5)) // so that there is room for the last
			}
		}
		fmt.Fprintln(tw, strings.Join(cells, "\t"))
	}
	_ = tw.Flush() // into memory
	return text.String()
}

// IsTableOutput reports whether the output is a table, and not for programs.
func IsTableOutput(c *cli.Context) bool {
	format := Global(c, "output")
	return format == "" || format == "table"
}

// CheckOutput refuses an unknown --output before anything is done.
func CheckOutput(c *cli.Context) error {
	switch format := Global(c, "output"); format {
	case "", "table", "json", "jsonl", "id":
		return nil
	default:
		return badOutput(c, format)
	}
}

func badOutput(c *cli.Context, format string) error {
	return Usagef(c, "--output: %q is none of table, json, jsonl, id", format)
}
