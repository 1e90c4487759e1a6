package top

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/textwidth"
)

// A Sheet is the static definition of a table.
type Sheet struct {
	Name    string
	Columns []Column
	Actions []Action
	Empty   string // Shown if the table has no rows.

	// Sort is the index of the initial sort column. Down selects descending order.
	Sort int
	Down bool
}

// A Column defines one column of a table. The last column takes the remaining width.
type Column struct {
	Title string
	Right bool // Right-align the cells, as for numbers.
	Most  int  // The maximum width, or 0 for no limit.
	From  int  // The minimum terminal width at which the column is shown.
	Rare  bool // Hide the column if all its cells are empty.
}

// A Row is one row of a table.
type Row struct {
	ID    string // Identifies the row across updates.
	Name  string // Names the row in prompts, such as "task 42".
	About string // A description that is shown next to prompts.
	Cells []Cell // One cell per column.
	Words string // Additional text that filters match.
	Bad   bool   // Highlight the row as a failure. A cell must also state the failure in words.
}

// A Cell is a text with a sort key. Cells sort by Order, and then by Text.
type Cell struct {
	Text  string
	Order float64
}

// Data is the result of one poll.
type Data struct {
	Title string // The first line of the screen.
	Meter Meter
	Facts []string // Statistics shown next to the meter. Entries that do not fit are omitted.

	Sheets []Rows // One entry per [Sheet].

	Soon bool // Poll again immediately, because more data is available.
}

// Rows is the current content of one table.
type Rows struct {
	All   []Row
	Count int    // The total number of rows, if the All field holds only some of them.
	Exact bool   // Display Count even if there are more rows, because it counts something else.
	Note  string // Shown in the status line.
}

// A Meter is a usage bar.
type Meter struct {
	Name      string
	Used, All int
}

// An Action binds a key to an operation on the selected row.
type Action struct {
	Key  Key
	Help string // A description of one or two words.

	// Ask is an optional confirmation prompt. %s stands for the row's Name.
	Ask string

	// Do performs the action, and is called in its own goroutine. If the Page field is set, the
	// text written to w is shown in a pager, and ctx ends when the user closes the pager. Otherwise
	// the status line shows that text or the returned error.
	Do   func(ctx context.Context, row Row, w io.Writer) error
	Page bool

	// To is used if Do is nil. The key then switches to the table with this index, filtered by the
	// selected row's ID.
	To int

	// Open is optional, and takes precedence over the other fields if it returns true for the selected
	// row. The key then switches to the table with the index To, and the next poll must fill that table
	// with the row's contents. Esc switches back.
	Open func(Row) bool
}

// A view is the display state of one table: its filter, sort order and selection.
type view struct {
	sheet  Sheet
	data   Rows
	rows   []Row // The rows that match the filter, sorted.
	widths []int // The width of each column's widest cell, before filtering.
	filter string

	sort       int // The index of the sort column.
	descending bool

	selected int // The index of the selected row.
	first    int // The index of the first visible row.
}

func newView(s Sheet) *view {
	return &view{sheet: s, sort: s.Sort, descending: s.Down, widths: make([]int, len(s.Columns))}
}

// set replaces the rows and keeps the selection.
func (v *view) set(data Rows) {
	clear(v.widths)
	for i := range data.All {
		cells := slices.Clone(data.All[i].Cells)
		for j := range cells {
			cells[j].Text = Clean(cells[j].Text)
			v.widths[j] = max(v.widths[j], textwidth.Of(cells[j].Text))
		}
		data.All[i].Cells = cells
	}
	v.data = data
	v.arrange()
}

// arrange filters and sorts the rows.
func (v *view) arrange() {
	id := ""
	if row, ok := v.row(); ok {
		id = row.ID
	}
	words := strings.Fields(strings.ToLower(v.filter))
	v.rows = v.rows[:0]
	for _, row := range v.data.All {
		if matches(row, words) {
			v.rows = append(v.rows, row)
		}
	}
	slices.SortStableFunc(v.rows, func(a, b Row) int {
		x, y := a.Cells[v.sort], b.Cells[v.sort]
		order := cmp.Or(cmp.Compare(x.Order, y.Order), cmp.Compare(x.Text, y.Text))
		if v.descending {
			order = -order
		}
		return order
	})
	if i := slices.IndexFunc(v.rows, func(row Row) bool { return row.ID == id }); i >= 0 && v.selected > 0 {
		v.selected = i // Keep the same row selected, unless the first row was selected.
	}
	v.selectRow(v.selected)
}

// matches reports whether the row contains all the words.
func matches(row Row, words []string) bool {
	for _, word := range words {
		if !strings.Contains(strings.ToLower(row.ID+" "+row.Words), word) && !slices.ContainsFunc(row.Cells, func(c Cell) bool { return strings.Contains(strings.ToLower(c.Text), word) }) {
			return false
		}
	}
	return true
}

// row returns the selected row, if there is one.
func (v *view) row() (Row, bool) {
	if v.selected >= len(v.rows) {
		return Row{}, false
	}
	return v.rows[v.selected], true
}

func (v *view) selectRow(i int) { v.selected = max(0, min(i, len(v.rows)-1)) }

// sortNext sorts by the next visible column.
func (v *view) sortNext(columns int) {
	shown := v.layout(columns)
	i := slices.IndexFunc(shown, func(s columnLayout) bool { return s.column == v.sort })
	v.sort = shown[(i+1)%len(shown)].column
	v.descending = v.sheet.Columns[v.sort].Right // Numeric (right-aligned) columns sort in descending order.
	v.arrange()
}

type columnLayout struct{ column, width int }

const gap = 2 // The number of spaces between columns.

// layout returns the columns that fit on the terminal, with their widths.
func (v *view) layout(columns int) (shown []columnLayout) {
	left := columns - 1 // Reserve one cell for the selection marker.
	last := len(v.sheet.Columns) - 1
	for i, c := range v.sheet.Columns {
		width := max(v.widths[i], textwidth.Of(c.Title)+1) // Reserve one cell for the sort arrow.
		if c.Most > 0 {
			width = min(width, max(c.Most, textwidth.Of(c.Title)+1))
		}
		if i == last {
			width = max(left, 0)
		}
		if i < last && (columns < c.From || c.Rare && v.widths[i] == 0 || width+gap > left) {
			continue
		}
		shown = append(shown, columnLayout{i, width})
		left -= width + gap
	}
	return shown
}

// lines renders the table's header and up to n rows.
func (v *view) lines(columns, n int) []Line {
	shown := v.layout(columns)
	header := " "
	for i, s := range shown {
		c := v.sheet.Columns[s.column]
		title := c.Title
		if s.column == v.sort {
			title += map[bool]string{false: "↑", true: "↓"}[v.descending]
		}
		header += fit(title, s.width, c.Right) + spaces(i, len(shown))
	}
	lines := []Line{{{header, Bold | Underline}}}
	v.first = max(0, min(v.first, v.selected, len(v.rows)-n))
	v.first = max(v.first, v.selected-n+1)
	for i := v.first; i < min(len(v.rows), v.first+n); i++ {
		row := v.rows[i]
		text, style := " ", Style(0)
		if row.Bad {
			style = Red
		}
		if i == v.selected {
			text, style = ">", Reverse
		}
		for j, s := range shown {
			text += fit(row.Cells[s.column].Text, s.width, v.sheet.Columns[s.column].Right) + spaces(j, len(shown))
		}
		lines = append(lines, Line{{text, style}})
	}
	if len(v.rows) == 0 {
		empty := v.sheet.Empty
		if v.filter != "" && len(v.data.All) > 0 {
			empty = "No rows match the filter. Press Esc to clear it."
		}
		text, _ := textwidth.Truncate("  "+empty, columns)
		lines = append(lines, nil, Line{{text, 0}})
	}
	return lines
}

func spaces(i, n int) string {
	if i == n-1 {
		return ""
	}
	return strings.Repeat(" ", gap)
}
