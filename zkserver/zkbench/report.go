package zkbench

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/mwqueue/mw/internal/sys/hostinfo"
)

// A Report holds the results of a benchmark. In each slice of per-server values, the first element
// is for mw. The second is for Apache ZooKeeper, if it was measured.
type Report struct {
	Rounds  int           `json:"rounds"`
	Tries   int           `json:"tries"` // maximum attempts per round
	Time    time.Duration `json:"time_ns"`
	WarmUp  time.Duration `json:"warm_up_ns"` // Apache ZooKeeper's warm-up time
	Rows    []Row         `json:"rows"`
	Figures []Figure      `json:"figures"`

	ApacheVersion string `json:"apache_version,omitempty"` // such as "3.9.4"
}

// A Row holds the results for one operation at one level of concurrency. Each value is the median
// of the measurement rounds.
type Row struct {
	Operation string          `json:"operation"`
	Shape     string          `json:"shape"`
	PerSecond []float64       `json:"per_second"`
	P50       []time.Duration `json:"p50_ns"`
	P99       []time.Duration `json:"p99_ns"`

	// CPU is the server's CPU time per 1,000,000 requests. For the "multi" operation, it is the
	// time per 1,000,000 creates.
	CPU []time.Duration `json:"cpu_ns"`

	// Stolen is the CPU steal time in percent: the time that a virtual machine's host gave to other
	// guests.
	Stolen []float64 `json:"stolen_percent"`
}

// A Figure is a measurement with a single value, such as startup time. It holds each server's
// median of the measurement rounds.
type Figure struct {
	Name      string    `json:"name"`
	Unit      string    `json:"unit"`
	LowIsGood bool      `json:"low_is_good"`
	Values    []float64 `json:"values"`
}

func newRow(op operation, sh shape, samples [][]sample) Row {
	row := Row{Operation: op.name, Shape: sh.String()}
	per := 1
	if op.name == "multi" {
		per = 100
	}
	for _, all := range samples {
		row.PerSecond = append(row.PerSecond, median(all, func(s sample) float64 { return s.perSecond }))
		row.P50 = append(row.P50, median(all, func(s sample) time.Duration { return s.p50 }))
		row.P99 = append(row.P99, median(all, func(s sample) time.Duration { return s.p99 }))
		row.Stolen = append(row.Stolen, median(all, func(s sample) float64 { return s.stolen }))
		row.CPU = append(row.CPU, median(all, func(s sample) time.Duration {
			return time.Duration(float64(s.cpu) / float64(max(1, s.requests*per)) * 1e6)
		}))
	}
	return row
}

func newFigure(name, unit string, lowIsGood bool, values [][]float64) Figure {
	f := Figure{Name: name, Unit: unit, LowIsGood: lowIsGood}
	for _, all := range values {
		f.Values = append(f.Values, median(all, func(v float64) float64 { return v }))
	}
	return f
}

func median[S any, T cmp.Ordered](all []S, of func(S) T) T {
	values := make([]T, len(all))
	for i, s := range all {
		values[i] = of(s)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// Ratio returns the factor by which mw is better than Apache ZooKeeper. For example, 2 means twice
// the throughput, or half the time or memory. It returns 0 if either value is missing.
func (f Figure) Ratio() float64 {
	if len(f.Values) < 2 || f.Values[0] == 0 || f.Values[1] == 0 {
		return 0
	}
	if f.LowIsGood {
		return f.Values[1] / f.Values[0]
	}
	return f.Values[0] / f.Values[1]
}

// Ratio returns mw's throughput divided by Apache ZooKeeper's.
func (r Row) Ratio() float64 { return Figure{Values: r.PerSecond}.Ratio() }

// Print writes the report as two tables.
func (r *Report) Print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	if len(r.Rows) > 0 {
		fmt.Fprintln(tw, "operation\tshape\tmw/s\tApache/s\tratio\tmw p50\tp99\tApache p50\tp99\tCPU s per million\tApache\t")
	}
	for _, row := range r.Rows {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t\n", row.Operation, row.Shape,
			cell(row.PerSecond, 0, whole), cell(row.PerSecond, 1, whole), times(row.Ratio()),
			cell(row.P50, 0, millis), cell(row.P99, 0, millis), cell(row.P50, 1, millis), cell(row.P99, 1, millis),
			cell(row.CPU, 0, seconds), cell(row.CPU, 1, seconds))
	}
	if len(r.Figures) > 0 {
		fmt.Fprintln(tw, "\t\t\t\t\t\t\t\t\t\t\t")
		fmt.Fprintln(tw, "figure\tunit\tmw\tApache\tratio\t\t\t\t\t\t\t")
	}
	for _, f := range r.Figures {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t\t\t\t\t\t\t\n", f.Name, f.Unit, cell(f.Values, 0, plain), cell(f.Values, 1, plain), times(f.Ratio()))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s; a ratio above 1 is in our favour\n", r.method())
	if most := r.mostStolen(); err == nil && most > hostinfo.MaxQuietPercent {
		_, err = fmt.Fprintf(w, "the machine was not quiet: its host withheld up to %.0f %% of the processor time; more --tries may help\n", most)
	}
	return err
}

// method describes how the numbers were measured.
func (r *Report) method() string {
	method := fmt.Sprintf("medians of %d rounds, %v each", r.Rounds, r.Time)
	if r.Rounds == 1 {
		method = fmt.Sprintf("one round of %v", r.Time)
	}
	if r.Tries > 1 {
		method += fmt.Sprintf(", the quietest of up to %d tries", r.Tries)
	}
	if r.ApacheVersion != "" {
		method += ", against Apache ZooKeeper " + r.ApacheVersion
	}
	return method
}

func (r *Report) mostStolen() (most float64) {
	for _, row := range r.Rows {
		for _, stolen := range row.Stolen {
			most = max(most, stolen)
		}
	}
	return most
}

// cell formats one server's value, or returns "-" if that server was not measured.
func cell[T any](pair []T, i int, show func(T) string) string {
	if i >= len(pair) {
		return "-"
	}
	return show(pair[i])
}

func whole(v float64) string         { return fmt.Sprintf("%.0f", v) }
func plain(v float64) string         { return fmt.Sprintf("%.4g", v) }
func millis(d time.Duration) string  { return fmt.Sprintf("%.2fms", d.Seconds()*1e3) }
func seconds(d time.Duration) string { return fmt.Sprintf("%.1f", d.Seconds()) }

func times(ratio float64) string {
	if ratio == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", ratio)
}
