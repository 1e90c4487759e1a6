package taskcmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

const (
	// maxStatuses is how many tasks "mw status" shows one after the other. More it sums up.
	maxStatuses = 20

	// maxWays is how many ways to fail a summary shows, and keptWays how many it tells apart.
	maxWays, keptWays = 100, 10_000

	// namedTasks is how many of the tasks that failed alike are named.
	namedTasks = 3
)

// A digest is what many tasks have in common.
type digest struct {
	states map[string]int
	ways   map[string]*failedAlike
	failed int
	others int // failed in further ways
}

// summarize shows how many of the tasks that match are in which state, and the commonest failures.
func summarize(c *cli.Context, client ops.Queue) error {
	q, err := parseFilters(c, view.States)
	if err != nil {
		return err
	}
	q.NoControl = true
	d := digest{states: make(map[string]int), ways: make(map[string]*failedAlike)}
	for t, err := range client.All(c.Context, q) {
		if err != nil {
			return err
		}
		d.add(t)
	}
	return d.print(c)
}

func (d *digest) add(t ops.Task) {
	if t.Group == ops.GroupRetried {
		d.states[submit.StateRetried]++
	} else {
		d.states[t.Phase]++
	}
	if t.Group != ops.GroupFailed {
		return
	}
	d.failed++
	how, text := t.State, lastLine(string(t.Last.Stderr))
	if string(t.Last.Outcome) == t.State {
		how = t.Last.How()
	}
	if text = array.Blank(cmp.Or(text, t.Last.Error), wordsOf(t.Spec)); t.Elements != nil {
		text = view.CountsText(*t.Elements)
	}
	way := d.ways[how+"\n"+text]
	if way == nil {
		if len(d.ways) == keptWays {
			d.others++
			return
		}
		way = &failedAlike{how: how, text: text}
		d.ways[how+"\n"+text] = way
	}
	if way.count++; way.count <= namedTasks {
		way.which = strings.TrimPrefix(way.which+" "+t.ID.Short(), " ")
	} else if way.count == namedTasks+1 {
		way.which += " …"
	}
}

// lastLine returns the last line that is not blank.
func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexAny(text, "\r\n")+1:]
}

// wordsOf returns the words of a command that tell it from others like it, such as names of files and numbers.
func wordsOf(s task.Spec) []string {
	words := slices.Clone(s.Argv)
	if len(words) == 0 {
		words = strings.FieldsFunc(console.Abbreviate(s.Shell, 4096), func(r rune) bool { return strings.ContainsRune(" \"'<>|&;()=", r) })
	}
	return slices.DeleteFunc(words, func(word string) bool { return !strings.ContainsAny(word, "./0123456789") })
}

func (d *digest) print(c *cli.Context) error {
	out := c.App.Writer
	var parts []string
	for _, state := range slices.SortedFunc(maps.Keys(d.states), func(a, b string) int {
		return cmp.Or(cmp.Compare(d.states[b], d.states[a]), cmp.Compare(a, b))
	}) {
		parts = append(parts, fmt.Sprintf("%d %s", d.states[state], console.Abbreviate(state, 60)))
	}
	fmt.Fprintln(out, strings.Join(parts, ", "))
	if d.failed == 0 {
		return nil
	}
	rows := make([]failedAlike, 0, len(d.ways))
	for _, way := range d.ways {
		rows = append(rows, *way)
	}
	slices.SortFunc(rows, func(a, b failedAlike) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.how+a.text, b.how+b.text))
	})
	for _, way := range rows[min(len(rows), maxWays):] {
		d.others += way.count
	}
	if err := printFailures(c, "TASKS", rows[:min(len(rows), maxWays)]); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if d.others > 0 {
		fmt.Fprintf(out, "%d more failed in further ways\n", d.others)
	}
	_, err := fmt.Fprintf(out, "\"mw retry%s\" runs them again\n", typedFilters(c))
	return err
}

// typedFilters returns the filters as they were typed, but for states.
func typedFilters(c *cli.Context) (text string) {
	for _, name := range []string{"name", "queue"} {
		if c.IsSet(name) {
			value := c.String(name)
			if strings.ContainsFunc(value, func(r rune) bool {
				return !strings.ContainsRune("-_.:/", r) && !unicode.IsLetter(r) && !unicode.IsDigit(r)
			}) {
				value = "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
			}
			text += fmt.Sprintf(" --%s %s", name, value)
		}
	}
	return cmp.Or(text, " --all")
}

// findFailures returns why elements of an array failed, or nil if there are no such failures. It
// prints a warning if a worker cannot be reached.
func findFailures(c *cli.Context, client ops.Queue, t ops.Task) (*ops.Failures, error) {
	if t.Elements == nil || t.Elements.Failures() == 0 || cmdline.Global(c, "output") == "id" {
		return nil, nil
	}
	f, err := client.ElementFailures(c.Context, t.ID)
	switch {
	case f == nil && errors.Is(err, submit.ErrNoTask): // The history keeps only an array's counts.
		return nil, nil
	case err != nil && f != nil && c.Context.Err() == nil:
		console.Notef("%s", cmdline.ErrorText(err))
		return f, nil
	}
	return f, err
}

// firstRanges joins the first few ranges of a group into one argument, such as 42.1,5-9. It also
// reports whether the argument covers the whole group.
func firstRanges(g ops.FailureGroup) (text string, all bool) {
	const maxRanges = 5
	for i, name := range g.Elements[:min(len(g.Elements), maxRanges)] {
		if i > 0 { // Only the first range has the task ID.
			name = "," + name[strings.IndexByte(name, '.')+1:]
		}
		text += name
	}
	return text, len(g.Elements) <= maxRanges
}

// firstNames returns as many of the names as have room in a column.
func firstNames(text string, all bool) string {
	const most = 18 // a table cuts what has more than 20
	if all && len(text) <= most {
		return text
	}
	if len(text) > most {
		if end := strings.LastIndexByte(text[:most+1], ','); end > 0 {
			text = text[:end]
		}
	}
	return text + ",…"
}

// failedAlike are tasks, or elements, that have failed in the same way.
type failedAlike struct {
	count int
	how   string
	which string // the first of them
	text  string // the last line on stderr
}

// printFailures shows a table; which is the title of the column with IDs.
func printFailures(c *cli.Context, which string, rows []failedAlike) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(c.App.Writer)
	return cmdline.Listing[failedAlike]{
		Rows:   rows,
		Header: []string{"FAILED", "HOW", which, "LAST LINE ON STDERR"},
		Cells: func(r failedAlike) []string {
			how := strings.TrimPrefix(strings.TrimPrefix(r.how, "failed with "), "failed by ")
			return []string{strconv.Itoa(r.count), how, r.which, console.Abbreviate(r.text, 400)}
		},
		Truncate: true,
	}.Print(c)
}

// printElementFailures prints the failure groups of an array, and the command that retries them.
func printElementFailures(c *cli.Context, id task.ID, f *ops.Failures) error {
	out := c.App.Writer
	var rows []failedAlike
	for _, way := range f.Ways {
		rows = append(rows, failedAlike{way.Count, way.How, firstNames(firstRanges(way)), way.Text})
	}
	if err := printFailures(c, "ELEMENTS", rows); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if f.Others > 0 {
		fmt.Fprintf(out, "%d more failed in further ways\n", f.Others)
	}
	switch {
	case f.Looked == 0:
		fmt.Fprintf(out, "no worker that answers knows why they failed\n")
	case f.Looked < f.Failed:
		fmt.Fprintf(out, "this is what workers know of %d of the %d that failed\n", f.Looked, f.Failed)
	}
	hint := fmt.Sprintf("\"mw retry %s.failed\" runs them again", id.Short())
	if len(f.Ways) > 1 {
		if text, all := firstRanges(f.Ways[0]); all {
			hint += fmt.Sprintf(", \"mw retry %s\" only the first", text)
		}
	}
	_, err := fmt.Fprintln(out, hint)
	return err
}
