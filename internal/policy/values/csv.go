package values

import (
	"fmt"
	"io"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// ReadRows returns a table with named columns. The input is either JSON Lines or CSV. CSV input
// needs a header line, and may be separated by commas, semicolons or tabs. The name parameter is
// the file name for error messages; "-" means stdin. ReadRows reads only the start of the file;
// [Table.Rows] streams the rest.
func ReadRows(name string, r io.Reader) (*Table, error) {
	file := newLineReader(name, r)
	line, err := file.next()
	for err == nil && strings.TrimSpace(line) == "" {
		line, err = file.next()
	}
	if err == io.EOF {
		return nil, fmt.Errorf("%s is empty: its first line has to name the columns, as in lr,seed", file.name)
	} else if err != nil {
		return nil, err
	}
	if start := strings.TrimSpace(line); start[0] == '{' || start[0] == '[' {
		return readJSONLines(file, line)
	}
	return readCSV(file, line)
}

// ReadRowsWithoutHeader is like [ReadRows] for CSV input whose first line is a row of values. The
// columns have no names.
func ReadRowsWithoutHeader(name string, r io.Reader) (*Table, error) {
	file := newLineReader(name, r)
	line, err := file.next()
	for err == nil && strings.TrimSpace(line) == "" {
		line, err = file.next()
	}
	c := &csvReader{lines: file, separator: '\t', maxCells: MaxColumns}
	if err == nil && !strings.Contains(line, "\t") { // Values in a TSV file often contain commas.
		c.separator, err = detectSeparator(file, line)
	}
	switch {
	case err != nil:
	case strings.HasPrefix(line, "sep="):
		err = c.next()
	default:
		err = c.split(line)
	}
	if err == io.EOF {
		return nil, fmt.Errorf("%s has no rows", file.name)
	} else if err != nil {
		return nil, err
	}
	c.unread = true
	return csvTable(c, make([]string, len(c.row))), nil
}

var number = lazyregexp.New(`^[-+]?[0-9.]+([eE][-+]?[0-9]+)?$`)

// readCSV returns a table for a CSV file, given its first line.
func readCSV(file *lineReader, line string) (*Table, error) {
	separator, err := detectSeparator(file, line)
	if err != nil {
		return nil, err
	}
	c := &csvReader{lines: file, separator: separator, maxCells: MaxColumns}
	if strings.HasPrefix(line, "sep=") {
		err = c.next()
	} else {
		err = c.split(line)
	}
	if err == io.EOF {
		return nil, file.errorf("is missing: it has to name the columns")
	} else if err != nil {
		return nil, err
	}
	columns, named, numbers := append([]string(nil), c.row...), 0, 0
	for i, column := range columns {
		if columns[i] = foldSpace(column); columns[i] != "" {
			named = i + 1
		}
		if number().MatchString(columns[i]) {
			numbers++
		}
	}
	columns = columns[:named]
	if named == 0 {
		return nil, file.errorf("has to name the columns, and has no names")
	}
	if numbers == named {
		return nil, c.numericHeaderError(columns)
	}
	t := csvTable(c, columns)
	t.Header = true
	return t, nil
}

// numericHeaderError explains a header that has only numbers. Before a wider row, it is a title, such as a year.
func (c *csvReader) numericHeaderError(columns []string) error {
	header := c.lines.line
	for c.next() == nil {
		if c.empty(0) {
			continue
		}
		if err := c.checkRow(columns, header); err != nil && len(c.row) >= len(columns) {
			return err
		}
		break
	}
	return c.lines.errorAt(header, "has numbers instead of column names: add a header line such as lr,seed above it, or use --no-header")
}

// csvTable returns a table of the rows that follow the header.
func csvTable(c *csvReader, columns []string) *Table {
	blank, header := 0, c.lines.line
	t := &Table{Columns: columns, name: c.lines.name, count: -1, once: true, blank: func() int { return blank }}
	t.start = func() rowIter {
		return func() ([]string, error) {
			if err := c.next(); err != nil {
				return nil, err
			}
			if c.empty(0) {
				blank++
				return nil, c.lines.blank()
			}
			if err := c.checkRow(columns, header); err != nil {
				return nil, err
			}
			return c.row[:len(columns)], nil
		}
	}
	return t
}

// checkHiddenRows rejects a row whose quoted cell spans lines that are probably separate rows with literal quotes. In
// a CSV file, those are ditto marks. A TSV file often has unescaped quotes, and its cells rarely contain tabs.
func (c *csvReader) checkHiddenRows() error {
	breaks, hidesRows := 0, false
	for _, cell := range c.row {
		n := strings.Count(cell, "\n")
		if n == 0 {
			continue
		}
		breaks += n
		separators := strings.Count(cell, string(rune(c.separator)))
		opensAlone := cell[0] == '\n' || cell[0] == c.separator
		hidesRows = hidesRows || opensAlone && separators == n*(len(c.row)-1) || c.separator == '\t' && separators > 0
	}
	if !hidesRows {
		return nil
	}
	return fmt.Errorf(`%s lines %d to %d would be read as one row, because a quoted cell spans them: if they are separate rows, `+
		`put each cell that starts with a quote in quotes, and double its own quotes, as in """"; otherwise convert the file to JSON Lines`,
		c.lines.name, c.lines.line-breaks, c.lines.line)
}

// checkRow rejects a row that does not have one cell per column. It allows extra empty cells, which
// spreadsheets add.
func (c *csvReader) checkRow(columns []string, header int) error {
	var problem string
	switch named := columns[len(columns)-1] != ""; {
	case !named && (len(c.row) < len(columns) || !c.empty(len(columns))):
		return c.lines.errorf("has %d cells, but line %d has %d: every row needs the same number of cells", len(c.row), header, len(columns))
	case len(c.row) < len(columns):
		problem = fmt.Sprintf("has %d cells, but line %d names %d columns: an empty cell also needs a separator", len(c.row), header, len(columns))
	case !c.empty(len(columns)):
		problem = fmt.Sprintf("has more than the %d cells that line %d names: name all columns, and quote cells that contain a separator", len(columns), header)
	case named && c.separator == 0 && !c.quoted[0] && strings.ContainsAny(c.row[0], ",;\t"):
		problem = fmt.Sprintf("has separators, but the header in line %d has none: quote cells that contain a separator", header)
	default:
		return nil
	}
	return c.lines.errorf("%s; if line %d (%.40q) is a title, delete all lines above the header", problem, header, strings.Join(columns, ", "))
}

// detectSeparator determines the separator from a file's first line. That line is either the header
// or an Excel directive such as "sep=;".
func detectSeparator(file *lineReader, line string) (byte, error) {
	if declared, ok := strings.CutPrefix(line, "sep="); ok {
		if declared == "" || strings.Trim(declared[1:], ",;\t ") != "" || !strings.ContainsAny(declared[:1], ",;\t|:") {
			return 0, file.errorf("must name the column separator, as in sep=;")
		}
		return declared[0], nil
	}
	var found []byte
	for _, candidate := range []byte(",;\t") {
		quoted := false
		for i := range len(line) {
			if line[i] == '"' {
				quoted = !quoted
			} else if line[i] == candidate && !quoted {
				found = append(found, candidate)
				break
			}
		}
	}
	switch len(found) {
	case 0:
		return 0, nil
	case 1:
		return found[0], nil
	}
	return 0, file.errorf("has both %q and %q between the column names: name the separator in a line above, such as sep=%[2]c", found[0], found[1])
}

// A csvReader splits lines into cells, following spreadsheet conventions. A quoted cell may contain
// separators, line breaks and doubled quotes. White space around a cell is ignored.
type csvReader struct {
	lines     *lineReader
	separator byte // 0 means that the whole line is one cell
	maxCells  int  // maximum number of cells per row

	row    []string
	quoted []bool // quoted[i] is true if row[i] was quoted
	unread bool   // the next call of the next method keeps the current row
}

// next reads the next row, which may span several lines, into c.row. It returns io.EOF at the end
// of the file.
func (c *csvReader) next() error {
	if c.unread {
		c.unread = false
		return nil
	}
	line, err := c.lines.next()
	if err != nil {
		return err
	}
	return c.split(line)
}

func (c *csvReader) split(line string) error {
	c.row, c.quoted = c.row[:0], c.quoted[:0]
	for {
		cell := strings.TrimLeft(line, c.space())
		quoted := strings.HasPrefix(cell, `"`)
		var err error
		if quoted {
			cell, line, err = c.readQuoted(cell[1:])
		} else {
			line = cell
			cell, line = c.upToSeparator(line)
			cell = strings.TrimRight(cell, c.space())
		}
		if err != nil {
			return err
		}
		if len(c.row) == c.maxCells {
			return c.lines.errorf("has more than %d cells", c.maxCells)
		}
		c.row, c.quoted = append(c.row, cell), append(c.quoted, quoted)
		if line == "" {
			return c.checkHiddenRows()
		}
		line = line[1:] // skip the separator
	}
}

// space returns the white space characters to trim around a cell.
func (c *csvReader) space() string {
	if c.separator == '\t' {
		return " "
	}
	return " \t"
}

// upToSeparator splits s before its first separator.
func (c *csvReader) upToSeparator(s string) (cell, rest string) {
	if i := strings.IndexByte(s, c.separator); i >= 0 && c.separator != 0 {
		return s[:i], s[i:]
	}
	return s, ""
}

// readQuoted reads a quoted cell, given the text after its opening quote. It reads further lines
// until the quote is closed. The rest result is the text after the cell, which is empty or starts
// with a separator.
func (c *csvReader) readQuoted(line string) (cell, rest string, err error) {
	var b strings.Builder
	began := c.lines.line
	for {
		i := strings.IndexByte(line, '"')
		if i < 0 {
			b.WriteString(line)
			b.WriteByte('\n')
			switch line, err = c.lines.next(); {
			case err == io.EOF, err == nil && b.Len()+len(line) > MaxRow:
				return "", "", c.lines.errorAt(began, "has a quote that is never closed: close it, or write \"\" for a quote inside of quotes")
			case err != nil:
				return "", "", err
			}
			continue
		}
		b.WriteString(line[:i])
		if line = line[i+1:]; strings.HasPrefix(line, `"`) {
			b.WriteByte('"')
			line = line[1:]
			continue
		}
		between, rest := c.upToSeparator(line)
		if strings.Trim(between, c.space()) != "" {
			return "", "", c.lines.errorf("has %.20q after a closing quote: write \"\" for a quote inside of quotes", between)
		}
		return b.String(), rest, nil
	}
}

// empty reports whether all cells from index i on are empty and unquoted.
func (c *csvReader) empty(i int) bool {
	for ; i < len(c.row); i++ {
		if c.row[i] != "" || c.quoted[i] {
			return false
		}
	}
	return true
}
