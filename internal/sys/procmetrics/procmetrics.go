// Package procmetrics exports the standard process and Go runtime metrics of the Prometheus client
// libraries, such as process_open_fds and go_goroutines.
package procmetrics

import (
	"os"
	"runtime"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/metrics"
)

// Write adds the metrics of this process to a page.
func Write(p *metrics.Page) {
	writeProcess(p)
	writeRuntime(p)
}

// The started variable approximates the start time of the process to within a few milliseconds.
var started = time.Now()

// writeProcess writes the standard process metrics of the Prometheus client libraries. Unavailable
// metrics are omitted. On macOS, memory and network metrics would require cgo.
func writeProcess(p *metrics.Page) {
	one := func(name string, k metrics.Kind, help string, v float64) {
		p.Metric(name, k, help)
		p.Value(v)
	}
	var used syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &used) == nil {
		one("process_cpu_seconds_total", metrics.Counter, "Total user and system CPU time in seconds.", float64(used.Utime.Nano()+used.Stime.Nano())/1e9)
	}
	open, limit := FileCounts()
	if open >= 0 {
		one("process_open_fds", metrics.Gauge, "Number of open file descriptors.", float64(open))
	}
	if limit >= 0 {
		one("process_max_fds", metrics.Gauge, "Maximum number of open file descriptors.", float64(limit))
	}
	one("process_start_time_seconds", metrics.Gauge, "Start time of the process in seconds since the Unix epoch.", float64(started.UnixMilli())/1e3)
	var space syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_AS, &space) == nil {
		one("process_virtual_memory_max_bytes", metrics.Gauge, "Maximum virtual memory size in bytes.", float64(space.Cur))
	}
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if pages := leadingNumbers(string(text)); len(pages) > 1 {
			one("process_virtual_memory_bytes", metrics.Gauge, "Virtual memory size in bytes.", pages[0]*float64(os.Getpagesize()))
			one("process_resident_memory_bytes", metrics.Gauge, "Resident memory size in bytes.", pages[1]*float64(os.Getpagesize()))
		}
	}
	if text, err := os.ReadFile("/proc/self/net/netstat"); err == nil {
		received, sent := parseNetstat(string(text))
		one("process_network_receive_bytes_total", metrics.Counter, "Bytes received by all processes in the network namespace.", received)
		one("process_network_transmit_bytes_total", metrics.Counter, "Bytes sent by all processes in the network namespace.", sent)
	}
}

// FileCounts returns the number of open file descriptors and their limit. An unavailable value is
// -1.
func FileCounts() (open, limit int64) {
	open, limit = -1, -1
	d, err := os.Open("/proc/self/fd")
	if err != nil {
		d, err = os.Open("/dev/fd") // macOS
	}
	if err == nil {
		if names, err := d.Readdirnames(-1); err == nil {
			open = int64(len(names)) - 1 // exclude the descriptor used for this listing
		}
		d.Close()
	}
	var lim syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &lim) == nil {
		limit = int64(lim.Cur)
	}
	return open, limit
}

// parseNetstat extracts the bytes received and sent from /proc/self/net/netstat, where a line of
// names precedes each line of values. The counts cover the whole network namespace, such as a
// container.
func parseNetstat(netstat string) (received, sent float64) {
	_, ext, _ := strings.Cut(netstat, "IpExt:")
	names, values, _ := strings.Cut(ext, "IpExt:")
	at := leadingNumbers(values)
	for i, name := range strings.Fields(names) {
		switch {
		case i >= len(at):
		case name == "InOctets":
			received = at[i]
		case name == "OutOctets":
			sent = at[i]
		}
	}
	return received, sent
}

// leadingNumbers parses whitespace-separated numbers, up to the first field that is not a number.
func leadingNumbers(text string) (all []float64) {
	for _, field := range strings.Fields(text) {
		n, err := strconv.ParseFloat(field, 64)
		if err != nil {
			break
		}
		all = append(all, n)
	}
	return all
}

// runtimeMetrics lists the default Go runtime metrics of the Prometheus client library, with the
// same names and types, so that existing dashboards work. Each is a sum of values from package
// runtime/metrics.
var runtimeMetrics = []struct {
	name string
	kind metrics.Kind
	help string
	of   string // space-separated names of the runtime/metrics values to sum
}{
	{"go_gc_gogc_percent", metrics.Gauge, "Heap growth in percent that triggers a garbage collection (GOGC).", "/gc/gogc:percent"},
	{"go_gc_gomemlimit_bytes", metrics.Gauge, "Soft memory limit of the Go runtime (GOMEMLIMIT).", "/gc/gomemlimit:bytes"},
	{"go_goroutines", metrics.Gauge, "Number of goroutines.", "/sched/goroutines:goroutines"},
	{"go_sched_gomaxprocs_threads", metrics.Gauge, "Number of threads that can run Go code simultaneously (GOMAXPROCS).", "/sched/gomaxprocs:threads"},

	{"go_memstats_alloc_bytes", metrics.Gauge, "Allocated heap objects, including uncollected garbage.", "/memory/classes/heap/objects:bytes"},
	{"go_memstats_alloc_bytes_total", metrics.Counter, "Total bytes allocated on the heap.", "/gc/heap/allocs:bytes"},
	{"go_memstats_buck_hash_sys_bytes", metrics.Gauge, "Bytes used by profiling hash tables.", "/memory/classes/profiling/buckets:bytes"},
	{"go_memstats_frees_total", metrics.Counter, "Total number of heap objects freed.", "/gc/heap/frees:objects /gc/heap/tiny/allocs:objects"},
	{"go_memstats_gc_sys_bytes", metrics.Gauge, "Bytes used for garbage collector metadata.", "/memory/classes/metadata/other:bytes"},
	{"go_memstats_heap_alloc_bytes", metrics.Gauge, "The same as go_memstats_alloc_bytes.", "/memory/classes/heap/objects:bytes"},
	{"go_memstats_heap_idle_bytes", metrics.Gauge, "Bytes in idle heap spans.", "/memory/classes/heap/released:bytes /memory/classes/heap/free:bytes"},
	{"go_memstats_heap_inuse_bytes", metrics.Gauge, "Bytes in heap spans that are in use.", "/memory/classes/heap/objects:bytes /memory/classes/heap/unused:bytes"},
	{"go_memstats_heap_objects", metrics.Gauge, "Allocated heap objects, including uncollected garbage.", "/gc/heap/objects:objects"},
	{"go_memstats_heap_released_bytes", metrics.Gauge, "Heap bytes released to the operating system.", "/memory/classes/heap/released:bytes"},
	{"go_memstats_heap_sys_bytes", metrics.Gauge, "Heap bytes obtained from the operating system.",
		"/memory/classes/heap/objects:bytes /memory/classes/heap/unused:bytes /memory/classes/heap/released:bytes /memory/classes/heap/free:bytes"},
	{"go_memstats_mallocs_total", metrics.Counter, "Total number of heap objects allocated.", "/gc/heap/allocs:objects /gc/heap/tiny/allocs:objects"},
	{"go_memstats_mcache_inuse_bytes", metrics.Gauge, "Mcache structures in use.", "/memory/classes/metadata/mcache/inuse:bytes"},
	{"go_memstats_mcache_sys_bytes", metrics.Gauge, "Bytes reserved for mcache structures.", "/memory/classes/metadata/mcache/inuse:bytes /memory/classes/metadata/mcache/free:bytes"},
	{"go_memstats_mspan_inuse_bytes", metrics.Gauge, "Mspan structures in use.", "/memory/classes/metadata/mspan/inuse:bytes"},
	{"go_memstats_mspan_sys_bytes", metrics.Gauge, "Bytes reserved for mspan structures.", "/memory/classes/metadata/mspan/inuse:bytes /memory/classes/metadata/mspan/free:bytes"},
	{"go_memstats_next_gc_bytes", metrics.Gauge, "Target heap size of the next garbage collection.", "/gc/heap/goal:bytes"},
	{"go_memstats_other_sys_bytes", metrics.Gauge, "Bytes used for other runtime allocations.", "/memory/classes/other:bytes"},
	{"go_memstats_stack_inuse_bytes", metrics.Gauge, "Bytes used by goroutine stacks.", "/memory/classes/heap/stacks:bytes"},
	{"go_memstats_stack_sys_bytes", metrics.Gauge, "Bytes used by goroutine and thread stacks.", "/memory/classes/heap/stacks:bytes /memory/classes/os-stacks:bytes"},
	{"go_memstats_sys_bytes", metrics.Gauge, "Total bytes obtained from the operating system.", "/memory/classes/total:bytes"},
}

// writeRuntime writes the Go runtime metrics.
func writeRuntime(p *metrics.Page) {
	for _, m := range runtimeMetrics {
		var sum float64
		for name := range strings.FieldsSeq(m.of) {
			sample := []runtimemetrics.Sample{{Name: name}}
			runtimemetrics.Read(sample)
			sum += float64(sample[0].Value.Uint64())
		}
		p.Metric(m.name, m.kind, m.help)
		p.Value(sum)
	}

	threads, _ := runtime.ThreadCreateProfile(nil)
	p.Metric("go_threads", metrics.Gauge, "Number of OS threads created.")
	p.Value(float64(threads))
	p.Metric("go_info", metrics.Gauge, "The version of Go that built this program.")
	p.Value(1, "version", runtime.Version())

	gc := debug.GCStats{PauseQuantiles: make([]time.Duration, 5)}
	debug.ReadGCStats(&gc)
	quantiles := make([]metrics.Quantile, len(gc.PauseQuantiles))
	for i, pause := range gc.PauseQuantiles {
		quantiles[i] = metrics.Quantile{Part: float64(i) / 4, Value: pause.Seconds()}
	}
	p.Metric("go_gc_duration_seconds", metrics.SummaryKind, "Duration of garbage collection pauses in seconds.")
	p.Summary(float64(gc.NumGC), gc.PauseTotal.Seconds(), quantiles...)
	p.Metric("go_memstats_last_gc_time_seconds", metrics.Gauge, "Time of the last garbage collection in seconds since the Unix epoch.")
	p.Value(float64(gc.LastGC.UnixNano()) / 1e9)
}
