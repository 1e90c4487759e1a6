package taskcmd

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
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
	// maxStatuses is the maximum number of tasks that "mw status" shows individually. Larger sets
	// are summarized.
	maxStatuses = 20

	// maxGroupsShown and maxGroupsTracked limit the failure groups that a summary prints and keeps
	// in memory.
	maxGroupsShown, maxGroupsTracked = 100, 10_000

	// maxExampleTasks is the number of task IDs listed per failure group.
	maxExampleTasks = 3
)

// A statusSummary counts tasks by state and groups their failures by cause.
type statusSummary struct {
	states map[string]int
	groups map[string]*failureGroup
	// seen holds a hash of each distinct failure, for counting the variants in a group.
	seen   map[uint64]bool
	seed   maphash.Seed
	failed int
	// others counts the failed tasks that belong to none of the tracked or shown failure groups.
	others int

	warned       int    // successful tasks with a warning
	firstWarning string // names its task
}

func newStatusSummary() *statusSummary {
	return &statusSummary{states: make(map[string]int), groups: make(map[string]*failureGroup), seen: make(map[uint64]bool), seed: maphash.MakeSeed()}
}

// summarize prints the number of matching tasks in each state, and the most common failures.
func summarize(c *cli.Context, client ops.Queue, owner string) error {
	q, err := parseFilters(c, view.States)
	if err != nil {
		return err
	}
	q.Owner, q.NoControl = owner, true
	d := newStatusSummary()
	for t, err := range client.All(c.Context, q) {
		if err != nil {
			return err
		}
		d.add(t)
	}
	return d.print(c)
}

func (d *statusSummary) add(t ops.Task) {
	if t.Group == ops.GroupRetried {
		d.states[submit.StateRetried]++
	} else {
		d.states[t.DisplayState]++
	}
	if t.Group == ops.GroupDone && t.Last.Warning != "" {
		d.warned++
		d.firstWarning = cmp.Or(d.firstWarning, t.ID.Short()+": "+t.Last.Warning)
	}
	if t.Group != ops.GroupFailed {
		return
	}
	d.failed++
	how, text := t.State, ops.LastLine(string(t.Last.Stderr))
	if string(t.Last.Outcome) == t.State {
		how = t.Last.How()
	}
	line := cmp.Or(text, t.Last.Error)
	if text = array.Blank(line, distinctiveWords(t.Spec)); t.Elements != nil {
		text = view.CountsText(*t.Elements)
		line = text
	}
	key := ops.FailureKey(how, text)
	group := d.groups[key]
	if group == nil {
		if len(d.groups) == maxGroupsTracked {
			d.others++
			return
		}
		group = &failureGroup{how: how, text: line} // A single failure shows its real line.
		d.groups[key] = group
	} else if group.count == 1 {
		group.text = text
	}
	if hash := maphash.String(d.seed, how+"\n"+text); !d.seen[hash] {
		d.seen[hash] = true
		group.variants++
	}
	if group.count++; group.count <= maxExampleTasks {
		group.ids = strings.TrimPrefix(group.ids+" "+t.ID.Short(), " ")
	} else if group.count == maxExampleTasks+1 {
		group.ids += " …"
	}
}

// distinctiveWords returns the words that distinguish a command from similar commands, such as file
// names and numbers.
func distinctiveWords(s task.Spec) []string {
	words := slices.Clone(s.Argv)
	if len(words) == 0 {
		words = strings.FieldsFunc(console.Abbreviate(s.Shell, 4096), func(r rune) bool { return strings.ContainsRune(" \"'<>|&;()=", r) })
	}
	return slices.DeleteFunc(words, func(word string) bool { return !strings.ContainsAny(word, "./0123456789") })
}

func (d *statusSummary) print(c *cli.Context) error {
	out := c.App.Writer
	fmt.Fprintln(out, stateCountsText(d.states))
	if d.warned > 0 {
		fmt.Fprintf(out, "%d done with a warning, such as %s\n", d.warned, console.Sanitize(console.Abbreviate(d.firstWarning, maxWarningText)))
	}
	if d.failed == 0 {
		return nil
	}
	rows := make([]failureGroup, 0, len(d.groups))
	for _, group := range d.groups {
		rows = append(rows, *group)
	}
	slices.SortFunc(rows, func(a, b failureGroup) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.how+a.text, b.how+b.text))
	})
	for _, group := range rows[min(len(rows), maxGroupsShown):] {
		d.others += group.count
	}
	if err := printFailures(c, "TASKS", rows[:min(len(rows), maxGroupsShown)]); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if d.others > 0 {
		fmt.Fprintf(out, "%d more failed for other reasons\n", d.others)
	}
	_, err := fmt.Fprintf(out, "\"mw retry%s\" retries the failed tasks\n", typedFilters(c))
	return err
}

// typedFilters returns the command's filters except --state as shell arguments, or " --all" if it has none.
func typedFilters(c *cli.Context) (text string) {
	for _, name := range []string{"name", "handler", "queue", "user", "since", "until"} {
		if c.IsSet(name) {
			text += fmt.Sprintf(" --%s %s", name, quoteFilter(c.String(name)))
		}
	}
	for _, label := range c.StringSlice("label") {
		text += " --label " + quoteFilter(label)
	}
	if c.Bool("mine") {
		text += " --mine"
	}
	return cmp.Or(text, " --all")
}

func quoteFilter(value string) string {
	needsQuotes := strings.ContainsFunc(value, func(r rune) bool {
		return !strings.ContainsRune("-_.:/=", r) && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	})
	if needsQuotes {
		return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
	}
	return value
}

// findFailures returns an array's failed elements, grouped by cause, or nil if no element failed.
// It prints a warning if a worker cannot be reached.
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

// firstRanges joins the first few element ranges of a failure group into one command-line argument,
// such as 42.1,5-9. It also reports whether the argument covers the whole group.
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

// firstNames shortens a comma-separated list of elements to fit a table column. The "all" parameter
// is true if the input is the complete list.
func firstNames(text string, all bool) string {
	const most = 18 // Tables truncate cells longer than 20 characters.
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

// A failureGroup is a set of tasks or elements that failed in the same way.
type failureGroup struct {
	count int
	how   string
	ids   string // first few IDs
	text  string // last line of stderr
	// variants is the number of distinct messages in the group. If there are several, the text
	// field is only an example.
	variants int
}

// printFailures prints failure groups as a table. idHeading is the heading of the ID column.
func printFailures(c *cli.Context, idHeading string, rows []failureGroup) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(c.App.Writer)
	return cmdline.Listing[failureGroup]{
		Rows:   rows,
		Header: []string{"FAILED", "HOW", idHeading, "LAST LINE ON STDERR"},
		Cells: func(r failureGroup) []string {
			how := strings.TrimPrefix(strings.TrimPrefix(r.how, "failed with "), "failed by ")
			if r.variants > 1 {
				r.text = fmt.Sprintf("%d variants, e.g. %s", r.variants, r.text)
			}
			return []string{strconv.Itoa(r.count), how, r.ids, console.Abbreviate(r.text, 400)}
		},
		Truncate: true,
	}.Print(c)
}

// printFailedValues lists the first failed elements of an array with their values.
func printFailedValues(c *cli.Context, t ops.Task, f *ops.Failures) error {
	if len(f.Values) == 0 {
		return nil
	}
	fmt.Fprintln(c.App.Writer)
	err := cmdline.Listing[ops.FailedValue]{
		Rows:   f.Values,
		Header: []string{"FAILED ELEMENT", "VALUE"},
		Cells:  func(v ops.FailedValue) []string { return []string{v.ID, console.Abbreviate(v.Value, 400)} },
	}.Print(c)
	if more := f.Failed - len(f.Values); more > 0 {
		fmt.Fprintf(c.App.Writer, "and %d more: \"mw results %s.failed\" lists all\n", more, t.ID.Short())
	}
	return err
}

// printElementFailures prints the failure groups of an array, and the command that repairs them.
func printElementFailures(c *cli.Context, client ops.Queue, t ops.Task, f *ops.Failures) error {
	out := c.App.Writer
	var rows []failureGroup
	for _, group := range f.Groups {
		rows = append(rows, failureGroup{group.Count, group.How, firstNames(firstRanges(group)), group.Text, group.Variants})
	}
	if err := cmp.Or(printFailedValues(c, t, f), printFailures(c, "ELEMENTS", rows)); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if f.Ungrouped > 0 {
		fmt.Fprintf(out, "%d more failed for other reasons\n", f.Ungrouped)
	}
	switch {
	case f.Looked == 0:
		fmt.Fprintf(out, "the causes are unknown: no reachable worker has records of the failures\n")
	case f.Looked < f.Failed:
		fmt.Fprintf(out, "workers have records for only %d of the %d failed elements\n", f.Looked, f.Failed)
	}
	resumable := cmp.Or(t.Spec.StepOf, t.ID)
	if ops.IsRepaired(c.Context, client, resumable) {
		_, err := fmt.Fprintf(out, "\"mw results --with-retries %s\" includes the later runs\n", t.ID.Short())
		return err
	}
	hint := view.ResumeHint(resumable)
	if t.Spec.StepOf == "" && len(f.Groups) > 1 { // A retry of a step's elements would leave the dependent steps skipped.
		if text, all := firstRanges(f.Groups[0]); all {
			hint += fmt.Sprintf(", \"mw retry %s\" retries only the first group", text)
		}
	}
	_, err := fmt.Fprintln(out, hint)
	return err
}
