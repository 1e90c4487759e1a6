package soak

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// tolerances has one entry per kind of series. A series is named "KIND of SUBJECT".
var tolerances = map[string]Tolerance{
	"resident KiB":  {Absolute: 6 << 10, Fraction: 0.1},
	"live heap KiB": {Absolute: 2 << 10, Fraction: 0.1},
	"goroutines":    {Absolute: 12},
	"descriptors":   {Absolute: 8},
	"znodes":        {Absolute: 20, Fraction: 0.25},
	"disk KiB":      {Absolute: 1 << 10, Fraction: 0.25},
	"files":         {Absolute: 20, Fraction: 0.25},
}

// fixedLimits holds the series that have a limit instead of a plateau. The logs are trimmed in
// batches, so each limit has a margin.
var fixedLimits = map[string]float64{
	"znodes of /groups":   2.2 * audit.Keep, // the two parts of the audit log
	"znodes of /deaths":   1.2 * records.KeepDeaths,
	"znodes of /removals": 1.2 * 1000,
	"znodes of /webhooks": 1.2 * 1000,
}

// usage records the resources that the cluster uses.
type usage struct {
	c      *cluster
	series map[string][]float64
}

func newUsage(c *cluster) *usage { return &usage{c: c, series: make(map[string][]float64)} }

// record takes samples until ctx ends. A paused process misses a sample.
func (u *usage) record(ctx context.Context, t *testing.T, every time.Duration) {
	tick := time.NewTicker(max(every, 5*time.Second))
	defer tick.Stop()
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, p := range []*clustertest.Process{u.c.Members()[0], u.c.masters[0], u.c.workers[0]} {
			u.sampleProcess(ctx, p)
		}
		for _, p := range slices.Concat(u.c.Members(), u.c.workers) {
			u.sampleDisk(p.Name)
		}
		u.sampleDisk("store")
		if err := u.sampleZnodes(ctx); err != nil && ctx.Err() == nil {
			t.Logf("%s no sample of the znodes: %v", clock(), err)
		}
		if n%10 == 0 {
			t.Logf("%s %s", clock(), u.latest())
		}
	}
}

func (u *usage) add(kind, subject string, v float64) {
	name := kind + " of " + subject
	u.series[name] = append(u.series[name], v)
}

func (u *usage) sampleProcess(ctx context.Context, p *clustertest.Process) {
	values, err := scrape(ctx, u.c.metrics[p.Name])
	if err != nil {
		return
	}
	for _, m := range []struct {
		kind, metric string
		unit         float64
	}{
		{"resident KiB", "process_resident_memory_bytes", 1 << 10},
		// The heap's size includes garbage, whose amount follows the load. The collector's target exceeds the live
		// heap by GOGC percent, so it gives the size without garbage.
		{"live heap KiB", "go_memstats_next_gc_bytes", (1 << 10) * (1 + values["go_gc_gogc_percent"]/100)},
		{"goroutines", "go_goroutines", 1},
		{"descriptors", "process_open_fds", 1},
	} {
		if v, ok := values[m.metric]; ok {
			u.add(m.kind, p.Name, v/m.unit)
		}
	}
	if p == u.c.workers[0] {
		u.sampleChildren(p)
	}
}

// sampleChildren measures a worker's guard process, which has no metrics.
func (u *usage) sampleChildren(p *clustertest.Process) {
	var pages, descriptors int
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range stats {
		text, _ := os.ReadFile(path) // The process may have exited.
		const parent, resident = 1, 21
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if len(fields) > resident && fields[parent] == strconv.Itoa(p.PID()) {
			n, _ := strconv.Atoi(fields[resident])
			open, _ := os.ReadDir(filepath.Join(filepath.Dir(path), "fd"))
			pages, descriptors = pages+n, descriptors+len(open)
		}
	}
	u.add("resident KiB", p.Name+"'s guard", float64(pages*os.Getpagesize()>>10))
	u.add("descriptors", p.Name+"'s guard", float64(descriptors))
}

func (u *usage) sampleDisk(dir string) {
	var size, files int64
	_ = filepath.WalkDir(u.c.path(dir), func(_ string, d fs.DirEntry, err error) error {
		if err == nil { // Files disappear during the walk.
			if info, err := d.Info(); err == nil {
				size, files = size+info.Size(), files+1
			}
		}
		return nil
	})
	u.add("disk KiB", dir, float64(size>>10))
	u.add("files", dir, float64(files))
}

// sampleZnodes counts the znodes below each top-level znode. The journals have their own series.
func (u *usage) sampleZnodes(ctx context.Context) error {
	out, err := u.c.cli(ctx, "", "zk", "ls", "/")
	if err != nil {
		return err
	}
	names := strings.Split(strings.Trim(out, "[]"), ", ")
	names = slices.Insert(names, 0, journal.RootPath[1:])
	var script strings.Builder
	for _, name := range names {
		fmt.Fprintf(&script, "getAllChildrenNumber /%s\n", name)
	}
	if out, err = u.c.cli(ctx, script.String(), "zk"); err != nil {
		return err
	}
	counts := strings.Fields(out)
	if len(counts) != len(names) {
		return fmt.Errorf("counts %q for the znodes %q", counts, names)
	}
	journals := 0
	for i, name := range names {
		n, err := strconv.Atoi(counts[i])
		if err != nil {
			return err
		}
		switch "/" + name {
		case journal.RootPath:
			journals = n
		case "/groups":
			n -= journals
		}
		u.add("znodes", "/"+name, float64(n))
	}
	return nil
}

// latest formats the newest sample of each series.
func (u *usage) latest() string {
	var b strings.Builder
	previous := ""
	for _, name := range slices.Sorted(maps.Keys(u.series)) {
		kind, subject, _ := strings.Cut(name, " of ")
		if kind != previous {
			fmt.Fprintf(&b, "\n%s:", kind)
		}
		previous = kind
		fmt.Fprintf(&b, " %s=%.0f", subject, u.series[name][len(u.series[name])-1])
	}
	return b.String()
}

// check prints the levels of each series. If judge is true, growth fails the test.
func (u *usage) check(t *testing.T, judge bool) {
	report := t.Errorf
	if !judge {
		report = t.Logf
		t.Log("the run is too short to require a plateau")
	}
	for _, name := range []string{"goroutines of server1", "goroutines of master1", "goroutines of worker1", "znodes of /tasks"} {
		if len(u.series[name]) < MinSamples {
			report("%s: only %d samples", name, len(u.series[name]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.series)) {
		samples := u.series[name]
		if len(samples) < MinSamples {
			t.Logf("%-36s only %d samples", name, len(samples))
			continue
		}
		kind, _, _ := strings.Cut(name, " of ")
		levels, grows := Growth(samples, tolerances[kind])
		limit, limited := fixedLimits[name]
		switch {
		case limited && slices.Max(samples) > limit:
			t.Errorf("%-36s %7.0f exceeds its limit of %.0f", name, slices.Max(samples), limit)
		case limited:
			t.Logf("%-36s %7.0f within its limit of %.0f", name, levels, limit)
		case grows:
			report("%-36s %7.0f keeps growing: %.0f", name, levels, samples)
		default:
			t.Logf("%-36s %7.0f", name, levels)
		}
	}
}

// scrape returns the metrics at a URL.
func scrape(ctx context.Context, url string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	values := make(map[string]float64)
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			values[name] = v
		}
	}
	return values, lines.Err()
}
