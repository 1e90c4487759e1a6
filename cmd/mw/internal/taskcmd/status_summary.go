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
func summarize(c *cli.Context, client *submit.Client) error {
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

func (d *digest) add(t submit.Task) {
	state := t.State
	switch {
	case t.Running:
		state = submit.StateRunning
	case t.Retried():
		state = submit.StateRetried
	}
	d.states[state]++
	if t.Ended.IsZero() || t.Retried() || !task.Status(t.State).IsFailure() {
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

// foundFailures is why elements of an array have failed; nil: none has, or the task is no array.
type foundFailures struct {
	submit.Failures
	a *submit.Array
}

// findFailures asks the workers. What they do not answer is said.
func findFailures(c *cli.Context, client *submit.Client, t submit.Task) (*foundFailures, error) {
	if t.Elements == nil || t.Elements.Failures() == 0 || cmdline.Global(c, "output") == "id" {
		return nil, nil
	}
	a, err := client.Array(c.Context, t.ID)
	if errors.Is(err, submit.ErrNoTask) { // of an old one only the counts are left
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	f, err := a.Failures(c.Context)
	if err != nil && c.Context.Err() != nil {
		return nil, err
	}
	if err != nil {
		console.Notef("%s", cmdline.ErrorText(err))
	}
	return &foundFailures{f, a}, nil
}

const (
	// maxRanges is how many elements or ranges of them are named for one way to fail, and maxRangesJSON for programs.
	maxRanges, maxRangesJSON = 5, 1000
)

// names returns elements as people write them, and whether these are all of them.
func (f *foundFailures) names(of submit.Failure, most int) (names []string, all bool) {
	e := chosenElements{Array: f.a}
	for _, r := range of.Elements[:min(len(of.Elements), most)] {
		names = append(names, e.name(r))
	}
	return names, len(of.Elements) <= most
}

// elements returns the first elements as one word, which commands take, and whether these are all of them.
func (f *foundFailures) elements(of submit.Failure) (text string, all bool) {
	names, all := f.names(of, maxRanges)
	for i := range names {
		if i > 0 { // the first has the task
			names[i] = names[i][strings.IndexByte(names[i], '.')+1:]
		}
	}
	return strings.Join(names, ","), all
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

// failureRow is one way to fail.
type failureRow struct {
	Count    int      `json:"count"`
	How      string   `json:"how"`
	Exit     int      `json:"exit,omitempty"`
	Text     string   `json:"text,omitempty"` // the last line on stderr; {} stands for the element's value
	Elements []string `json:"elements"`       // the first 1,000 ranges
}

type failuresJSON struct {
	Failed int          `json:"failed"` // elements
	Looked int          `json:"looked"` // at so many of them
	Ways   []failureRow `json:"ways"`   // the commonest first, at most 100
	Others int          `json:"others"` // of those that were looked at, so many failed in further ways
}

func (f *foundFailures) json() *failuresJSON {
	if f == nil {
		return nil
	}
	j := &failuresJSON{Failed: f.Failed, Looked: f.Looked, Others: f.Others}
	for _, way := range f.Ways {
		names, _ := f.names(way, maxRangesJSON)
		j.Ways = append(j.Ways, failureRow{way.Count(), way.How, way.Exit, way.Text, names})
	}
	return j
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

// print shows a table of the ways to fail, and what runs the elements again.
func (f *foundFailures) print(c *cli.Context) error {
	if f == nil {
		return nil
	}
	out := c.App.Writer
	var rows []failedAlike
	for _, way := range f.Ways {
		rows = append(rows, failedAlike{way.Count(), way.How, firstNames(f.elements(way)), way.Text})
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
	hint := fmt.Sprintf("\"mw retry %s.failed\" runs them again", f.a.ID().Short())
	if len(f.Ways) > 1 {
		if text, all := f.elements(f.Ways[0]); all {
			hint += fmt.Sprintf(", \"mw retry %s\" only the first", text)
		}
	}
	_, err := fmt.Fprintln(out, hint)
	return err
}
