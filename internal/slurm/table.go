package slurm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// A field is a value that squeue or sinfo can print for a row of type R.
type field[R any] struct {
	letter byte   // for --format; 0 if there is none
	name   string // for --Format
	header string
	value  func(R) string
}

// A column is a field with its layout. A column without a field is literal text.
type column[R any] struct {
	field[R]
	width  int // 0 for no padding
	right  bool
	whole  bool // values are not truncated
	suffix string
}

// maxWidth limits the padding of a column.
const maxWidth = 10_000

// parseFormat parses the value of --format, such as "%.18i %j".
func parseFormat[R any](format string, fields []field[R]) (columns []column[R], err error) {
	text, rest, more := strings.Cut(format, "%")
	columns = append(columns, column[R]{suffix: text})
	for more {
		var c column[R]
		rest, c.right = strings.CutPrefix(strings.TrimPrefix(rest, "-"), ".")
		if c.width, rest = cutWidth(rest); rest == "" {
			return nil, fmt.Errorf("Invalid format specification: %.40s", format)
		}
		letter := rest[0]
		c.suffix, rest, more = strings.Cut(rest[1:], "%")
		switch i := slices.IndexFunc(fields, func(f field[R]) bool { return f.letter == letter && letter != 0 }); {
		case letter == '%':
			c.suffix = "%" + c.suffix
		case i < 0:
			return nil, fmt.Errorf("unknown or unsupported field %%%c in the format", letter)
		default:
			c.field = fields[i]
		}
		columns = append(columns, c)
	}
	return columns, nil
}

// parseLongFormat parses the items of --Format, such as "jobid" and "name:.10".
func parseLongFormat[R any](items []string, fields []field[R]) (columns []column[R], err error) {
	for _, item := range items {
		name, layout, hasLayout := strings.Cut(item, ":")
		i := slices.IndexFunc(fields, func(f field[R]) bool { return strings.EqualFold(f.name, name) })
		if i < 0 {
			return nil, fmt.Errorf("unknown or unsupported field %.40q in the format", name)
		}
		c := column[R]{field: fields[i], width: 20}
		if hasLayout {
			layout, c.right = strings.CutPrefix(layout, ".")
			c.width, c.suffix = cutWidth(layout)
		}
		columns = append(columns, c)
	}
	return columns, nil
}

func cutWidth(text string) (width int, rest string) {
	rest = strings.TrimLeft(text, "0123456789")
	width, _ = strconv.Atoi(text[:len(text)-len(rest)])
	return min(width, maxWidth), rest
}

// formatTable returns the output of squeue or sinfo.
func formatTable[R any](o Options, columns []column[R], rows []R, now time.Time) string {
	var b strings.Builder
	line := func(isHeader bool, text func(column[R]) string) {
		for _, c := range columns {
			if c.value != nil {
				value := text(c)
				if c.whole && !isHeader {
					c.width = max(c.width, len(value))
				}
				b.WriteString(fit(value, c.width, c.right, ""))
			}
			b.WriteString(c.suffix)
		}
		b.WriteByte('\n')
	}
	if !o.Has("noheader") {
		if o.Has("long") {
			fmt.Fprintln(&b, now.Format("Mon Jan 02 15:04:05 2006"))
		}
		if o.Has("clusters") {
			fmt.Fprintln(&b, "CLUSTER:", ClusterName)
		}
		line(true, func(c column[R]) string { return c.header })
	}
	for _, row := range rows {
		line(false, func(c column[R]) string { return c.value(row) })
	}
	return b.String()
}

// fit pads or truncates text to a width, unless the width is 0. The mark ends a truncated text.
// Control characters are replaced, so that a job's name can neither add lines nor control the terminal.
func fit(text string, width int, right bool, mark string) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	switch missing := width - utf8.RuneCountInString(text); {
	case width == 0:
		return text
	case missing < 0:
		return string([]rune(text)[:width-len(mark)]) + mark
	case right:
		return strings.Repeat(" ", missing) + text
	default:
		return text + strings.Repeat(" ", missing)
	}
}

// constant returns the value function of a field that mw does not vary.
func constant[R any](text string) func(R) string { return func(R) string { return text } }

// orNull returns Slurm's text for a missing value if the text is empty.
func orNull(text string) string {
	return cmp.Or(text, "(null)")
}
