package view

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// WorkerListing returns the listing that "mw workers" prints.
func WorkerListing(workers []ops.Worker) cmdline.Listing[ops.Worker] {
	now := time.Now()
	return cmdline.Listing[ops.Worker]{
		Rows:   workers,
		Header: []string{"INSTANCE", "STATE", "TASKS", "SLOTS", "FREE-GPUS", "ADDR", "HOST", "AGE", "QUEUES", "HANDLERS", "OFFERS", "ENFORCES", "RUNTIME", "LABELS", "LEFT", "REASON"},
		Cells: func(w ops.Worker) []string {
			host := w.Host
			if host == task.InstanceName(w.Instance) {
				host = "" // A worker's name defaults to its host name, so do not print the same name twice.
			}
			return []string{
				w.Instance, w.DisplayState(), fmt.Sprint(len(w.Tasks)), fmt.Sprint(w.Slots), freeGPUs(w), httpAddr(w.Addr, w.Host),
				console.Abbreviate(host, 30), console.FormatAge(w.Since, now), console.Abbreviate(strings.Join(w.Queues, " "), 60), console.Abbreviate(strings.Join(w.Handlers, " "), 60), console.Abbreviate(w.Offers.String(), 60), console.Abbreviate(strings.Join(w.Enforces, " "), 60), console.Abbreviate(w.Runtime, 20), console.Abbreviate(console.FormatPairs(w.Labels), 60),
				timeLeft(w.Deadline, now), w.Reason,
			}
		},
		ID: func(w ops.Worker) string { return w.Instance },

		Optional: []string{"ADDR", "FREE-GPUS", "HOST", "QUEUES", "HANDLERS", "ENFORCES", "RUNTIME", "LEFT", "REASON"},

		Truncate: true, // Long labels are truncated; the JSON output has them in full.
	}
}

// freeGPUs formats a worker's free and total GPUs, as in "3/4".
func freeGPUs(w ops.Worker) string {
	if w.GPUs == nil {
		return ""
	}
	return fmt.Sprintf("%g/%d", w.GPUs.Free, w.Offers[task.GPUs])
}

// timeLeft formats the time until a worker's deadline. It returns "" if the worker has none.
func timeLeft(deadline, now time.Time) string {
	if deadline.IsZero() {
		return ""
	}
	return console.FormatAge(now, deadline)
}

// httpAddr returns a worker's plain HTTP address, or "" if it is a loopback address on another
// machine.
func httpAddr(addr, host string) string {
	at, _, _ := net.SplitHostPort(addr)
	if here, err := os.Hostname(); cmdline.IsLoopback(at) && err == nil && host != "" && host != here {
		return ""
	}
	return addr
}
