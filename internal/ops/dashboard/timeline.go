package dashboard

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	lanesPerPage = 20
	maxLaneRows  = 16
	maxBars      = 3000
	maxLaneMarks = 50

	// The elements of arrays are read from the workers, starting with the newest array.
	maxTimelineElements = maxValueSize // of one array
	maxReadElements     = 100_000      // of all arrays
	minArraySize        = 100          // a smaller array counts as this many elements
	concurrentArrays    = 32
	elementsTimeout     = time.Second
	maxPartial          = 20 // arrays that a response names as incomplete
)

// A Timeline shows the attempts of each worker during a period.
type Timeline struct {
	Coverage
	Period
	Lanes   []Lane    `json:"lanes"` // One page of lanes, one per worker name.
	Workers int       `json:"workers" doc:"The number of lanes on all pages."`
	Partial []task.ID `json:"partial,omitempty" doc:"Up to 20 arrays of which some elements are not shown."`
}

// A Lane holds the attempts of all worker instances with one name.
type Lane struct {
	Worker string `json:"worker"` // The worker's name.
	State  string `json:"state"`  // The worker's current state.
	Rows   int    `json:"rows" doc:"The number of rows over which concurrent bars are spread."`
	Bars   []Bar  `json:"bars"`  // The worker's attempts.
	Marks  []Mark `json:"marks"` // Events such as the worker's start and death.

	Disconnected bool `json:"disconnected,omitempty" doc:"True for a worker that is gone, but whose commands may still be running."`
}

// A Bar is one attempt, or several short attempts in a row.
type Bar struct {
	ID      string `json:"id" doc:"A task such as 42, or an element such as 42.7."`
	Name    string `json:"name,omitempty"`    // The task's display name.
	Attempt int    `json:"attempt,omitempty"` // The attempt's number.
	Outcome string `json:"outcome" doc:"The attempt's outcome, running or suspended."`
	Start   int64  `json:"start" doc:"In Unix milliseconds. It equals the end if the start was not recorded."`
	End     int64  `json:"end"` // In Unix milliseconds.
	Row     int    `json:"row"` // The bar's row within its lane.
	Count   int    `json:"count,omitempty" doc:"The number of merged attempts. The ID and the outcome then belong to a failed attempt, if there is one."`

	Elements string `json:"elements,omitempty" doc:"Set for interrupted elements, such as 42.10-20. The ID belongs to the first element."`
	How      string `json:"how,omitempty" doc:"What happened to interrupted elements, in words."`

	instance string
}

// A Mark is an event in the life of a worker.
type Mark struct {
	At       time.Time `json:"at"`       // When the event occurred.
	Instance string    `json:"instance"` // The worker instance.
	Kind     string    `json:"kind" doc:"One of joined, stopped, died, healthy, unhealthy, suspect and quarantined."`
	Text     string    `json:"text,omitempty"` // Details of the event.
	Tasks    int       `json:"tasks,omitempty" doc:"The number of tasks and array ranges that were taken from a dead worker."`
}

const markDied = "died"

func markOf(e submit.Event) (m Mark, ok bool) {
	m = Mark{At: e.Time.UTC(), Instance: e.Worker}
	switch {
	case e.Event == submit.EventJoined:
		m.Kind = submit.EventJoined
	case e.Event == submit.EventHealth:
		m.Kind, m.Text = e.Health, shorten(e.Error)
	case e.Event == submit.EventLeft && e.Cause != "":
		m.Kind, m.Text, m.Tasks = markDied, e.Cause, e.Tasks
	case e.Event == submit.EventLeft:
		m.Kind = "stopped"
	}
	return m, m.Kind != ""
}

// A TimelineFilter selects the lanes and bars of a timeline.
type TimelineFilter struct {
	Period
	Worker string // a part of the worker's name
	Exact  bool   // Worker is the whole name
	Queue  string
	Offset int // the number of lanes to skip
}

// Timeline returns one page of lanes, sorted by worker name.
func (s *Service) Timeline(ctx context.Context, filter TimelineFilter, mayRead MayRead) (t Timeline, err error) {
	f, err := s.follow(ctx)
	if err != nil {
		return t, err
	}
	var arrays []TaskRow
	f.with(func(x *index) { arrays = x.arraysDuring(filter, millisOf(time.Now())) })
	elements, partial := s.elementBars(ctx, arrays)
	f.with(func(x *index) { t = x.timeline(filter, elements, mayRead, time.Now()) })
	t.Partial = page(partial, 0, maxPartial)
	return t, nil
}

// arraysDuring returns the arrays that may have run during the period, newest first.
func (x *index) arraysDuring(f TimelineFilter, now millis) (rows []TaskRow) {
	for _, e := range slices.Backward(x.entries()) {
		if p := e.array; p != nil && (p.counts.Done+p.counts.Failures() > 0 || len(p.interruptions) > 0 || x.assigned(e) != nil) &&
			e.submitted <= millisOf(f.To) && cmp.Or(e.ended, now) >= millisOf(f.From) && (f.Queue == "" || f.Queue == e.queue) {
			rows = append(rows, x.row(e, nobody, now))
		}
	}
	return rows
}

// readArrays concurrently reads data about the elements of arrays, unless it is cached. It omits the last arrays
// beyond [maxReadElements]. After an error or the timeout, the data may be incomplete, and a later call continues.
func readArrays[V any](ctx context.Context, c *cache[task.ID, V], arrays []TaskRow, read func(context.Context, TaskRow) (V, error)) []V {
	ctx, cancel := context.WithTimeout(ctx, elementsTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(concurrentArrays)
	values := make([]V, len(arrays))
	n := 0
	for left := maxReadElements; n < len(arrays) && left > 0; n++ {
		row, value := arrays[n], &values[n]
		size := min(max(row.Elements.All(), minArraySize), maxTimelineElements)
		left -= size
		g.Go(func() (err error) {
			*value, err = c.getSized(row.ID, size, func() (V, time.Duration, error) {
				began := time.Now()
				fresh, err := read(ctx, row)
				if row.Ended.IsZero() || err != nil && !errors.Is(err, submit.ErrNoTask) {
					return fresh, 2 * pollBackoff * time.Since(began), nil
				}
				return fresh, idleTimeout, nil
			})
			return err
		})
	}
	_ = g.Wait() // The values show what is missing.
	return values[:n]
}

// elementBars returns the attempts of the arrays' elements, and the arrays that are incomplete.
func (s *Service) elementBars(ctx context.Context, arrays []TaskRow) (bars []Bar, partial []task.ID) {
	all := readArrays(ctx, &s.elements, arrays, s.readElementBars)
	for i, row := range arrays {
		var some []Bar
		if i < len(all) {
			some = all[i]
		}
		shown := 0
		for _, b := range some {
			shown += boolInt(b.Elements == "")
		}
		// The counts of a running array are newer than its cached bars.
		if ran := row.Elements.Done + row.Elements.Failed + row.Elements.TimedOut; shown < ran && (!row.Ended.IsZero() || shown == 0 || ran > maxTimelineElements) {
			partial = append(partial, row.ID)
		}
		bars = append(bars, some...)
	}
	return bars, partial
}

// readElementBars asks the workers for the running elements and the last finished elements. It adds the
// interrupted elements.
func (s *Service) readElementBars(ctx context.Context, row TaskRow) (bars []Bar, err error) {
	a, err := ops.Unwrap(s.queue).Array(ctx, row.ID)
	if err != nil {
		return nil, err
	}
	progress, err := a.Progress(ctx)
	if err != nil {
		return nil, err
	}
	elementID := func(position int) string { return row.ID.Short() + "." + strconv.Itoa(a.Spec.Array.Number(position)) }
	add := func(position, attempt int, instance, outcome string, start, end time.Time) {
		bars = append(bars, Bar{
			ID: elementID(position), Name: row.Name, Attempt: attempt, Outcome: outcome,
			Start: int64(millisOf(start)), End: int64(millisOf(end)), instance: instance,
		})
	}
	if row.Ended.IsZero() {
		running, _ := a.RunningElements(ctx) // Records reports the same failures.
		for position, r := range running {
			add(position, r.Attempt+r.Uncharged, r.Worker, submit.StateRunning, r.Started, time.Time{})
		}
	}
	var repeated []array.Range // the targets of the arrows
	for _, i := range row.interruptions {
		v := ops.NewInterruption(row.ID, *a.Spec.Array, i, nil)
		add(i.First, 0, i.Worker, string(v.Outcome), v.Started, v.Ended)
		b := &bars[len(bars)-1]
		if b.Elements, b.How = v.Elements, v.How; progress.At(i.First).Ran() {
			repeated = append(repeated, array.Range{First: i.First, Last: i.First})
		}
	}
	var last []array.Range
	left := maxTimelineElements
	for _, r := range slices.Backward(slices.Collect(progress.Ranges(0, array.Letter.Ran))) {
		if r.First = max(r.First, r.Last-left+1); left > 0 {
			last, left = append(last, r), left-r.Len()
		}
	}
	if last = ops.MergeRanges(append(last, repeated...)); len(last) > 0 {
		_, err = a.Records(ctx, last, func(e submit.Element) error {
			add(e.Position, e.Number+e.Uncharged, e.Worker, string(e.Outcome), e.Started, e.Ended)
			return nil
		})
	}
	// A remote worker keeps no record of a successful element, so only the end of its repeat is known.
	for _, i := range row.interruptions {
		id, n := elementID(i.First), len(i.Repeats)
		isLater := func(b Bar) bool { return b.ID == id && b.End > i.Ended }
		if state := progress.At(i.First); i.First == i.Last && n > 0 && state.Ran() && !slices.ContainsFunc(bars, isLater) {
			add(i.First, 0, i.Repeats[n-1].Worker, string(state.Status()), time.Time{}, time.UnixMilli(i.Repeats[n-1].Ended))
		}
	}
	return bars, err
}

func (x *index) timeline(f TimelineFilter, elements []Bar, mayRead MayRead, now time.Time) Timeline {
	from, to := int64(millisOf(f.From)), int64(millisOf(f.To))
	lanes, laneOf := make(map[string]*Lane), make(map[string]*Lane) // by name, and by instance
	lane := func(instance string) *Lane {
		l, known := laneOf[instance]
		if name := task.InstanceName(instance); !known && (name == f.Worker || !f.Exact && strings.Contains(name, f.Worker)) {
			l = cmp.Or(lanes[name], &Lane{Worker: name, State: ops.WorkerGone, Bars: []Bar{}, Marks: []Mark{}})
			lanes[name] = l
		}
		laneOf[instance] = l
		return l
	}
	add := func(b Bar) {
		b.End = cmp.Or(b.End, now.UnixMilli())
		if b.Start = min(cmp.Or(b.Start, b.End), b.End); b.instance != "" && b.End >= from && b.Start <= to {
			if l := lane(b.instance); l != nil {
				l.Bars = append(l.Bars, b)
			}
		}
	}
	mark := func(m Mark) {
		if m.At.Before(f.From) || m.At.After(f.To) {
			return
		}
		if l := lane(m.Instance); l != nil && len(l.Marks) < maxLaneMarks && !slices.ContainsFunc(l.Marks, func(o Mark) bool { return o.Kind == m.Kind && o.At.Equal(m.At) }) {
			l.Marks = append(l.Marks, m)
		}
	}
	for _, m := range slices.Backward(x.marks) {
		mark(m)
	}
	for _, w := range x.overview.Workers {
		switch l := lane(w.Instance); {
		case l == nil:
		case w.State != ops.WorkerGone:
			l.State, l.Disconnected = w.State, false
			mark(Mark{At: w.Since, Instance: w.Instance, Kind: submit.EventJoined})
		case w.Disconnected && l.State == ops.WorkerGone:
			l.Disconnected = true
		}
	}
	for _, e := range x.entries() {
		if e.kind != KindTask || f.Queue != "" && f.Queue != e.queue || e.ended != 0 && int64(e.ended) < from {
			continue
		}
		name := cmp.Or(e.name, e.handler, e.commandFor(mayRead))
		for _, a := range e.attempts {
			add(Bar{ID: e.id.Short(), Name: name, Attempt: a.number, Outcome: string(a.outcome), Start: int64(a.started), End: int64(a.ended), instance: a.worker})
		}
		if t := x.assigned(e); t != nil && t.Phase != submit.StateAssigned {
			add(Bar{ID: e.id.Short(), Name: name, Attempt: e.lastAttempt().number + 1, Outcome: submit.StateRunning, Start: int64(startOf(t)), instance: t.Worker})
		}
	}
	for _, b := range elements {
		add(b)
	}
	t := Timeline{Coverage: x.coverage(), Period: f.Period, Lanes: []Lane{}, Workers: len(lanes)}
	names := slices.Sorted(maps.Keys(lanes))
	for _, name := range page(names, f.Offset, lanesPerPage) {
		lanes[name].assignRows()
		t.Lanes = append(t.Lanes, *lanes[name])
	}
	t.merge()
	return t
}

// page returns up to n items from the given offset on.
func page[T any](all []T, offset, n int) []T {
	all = all[min(offset, len(all)):]
	return all[:min(n, len(all))]
}

// assignRows sorts the bars by their start, and puts concurrent bars in different rows.
func (l *Lane) assignRows() {
	slices.SortFunc(l.Bars, func(a, b Bar) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.ID, b.ID)) })
	var ends []int64
	for i := range l.Bars {
		b := &l.Bars[i]
		b.Row = slices.IndexFunc(ends, func(end int64) bool { return end <= b.Start })
		switch {
		case b.Row < 0 && len(ends) < maxLaneRows:
			b.Row, ends = len(ends), append(ends, 0)
		case b.Row < 0:
			b.Row = slices.Index(ends, slices.Min(ends))
		}
		ends[b.Row] = max(ends[b.Row], b.End)
	}
	l.Rows = max(1, len(ends))
}

// merge joins neighboring bars until the timeline has at most maxBars of them.
func (t *Timeline) merge() {
	for width := max(1, t.To.Sub(t.From).Milliseconds()/500); ; width *= 2 {
		n := 0
		for i := range t.Lanes {
			t.Lanes[i].merge(width)
			n += len(t.Lanes[i].Bars)
		}
		if n <= maxBars {
			return
		}
	}
}

// merge joins the bars of a row that lie within the given width.
func (l *Lane) merge(width int64) {
	previous := make(map[int]int) // the position of each row's last bar
	kept := l.Bars[:0]
	for _, b := range l.Bars {
		i, ok := previous[b.Row]
		if !ok || b.End-kept[i].Start > width {
			previous[b.Row], kept = len(kept), append(kept, b)
			continue
		}
		joined := kept[i]
		isSuccess := joined.Outcome == string(task.OutcomeDone) || joined.Outcome == string(outcomeSuspended)
		if isSuccess && b.Outcome != joined.Outcome {
			joined = b
		}
		joined.Start, joined.End, joined.Count = kept[i].Start, max(kept[i].End, b.End), max(1, kept[i].Count)+max(1, b.Count)
		kept[i] = joined
	}
	l.Bars = kept
}
