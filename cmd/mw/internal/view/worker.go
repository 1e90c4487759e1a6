package view

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func WorkerListing(workers []submit.Worker) cmdline.Listing[submit.Worker] {
	now := time.Now()
	return cmdline.Listing[submit.Worker]{
		Rows:   workers,
		Header: []string{"INSTANCE", "STATE", "TASKS", "SLOTS", "ADDR", "HOST", "AGE", "QUEUES", "HANDLERS", "OFFERS", "ENFORCES", "LABELS"},
		Cells: func(w submit.Worker) []string {
			host := w.Host
			if host == task.InstanceName(w.Instance) {
				host = "" // as it is by default
			}
			return []string{
				w.Instance, WorkerState(w), fmt.Sprint(len(w.Assigned)), fmt.Sprint(w.Slots), httpAddr(w.Addr, w.Host),
				console.Abbreviate(host, 30), console.FormatAge(w.Since, now), console.Abbreviate(strings.Join(w.Queues, " "), 60), console.Abbreviate(strings.Join(w.Handlers, " "), 60), console.Abbreviate(w.Offers.String(), 60), console.Abbreviate(strings.Join(w.Enforces, " "), 60), console.Abbreviate(console.FormatPairs(w.Labels), 60),
			}
		},
		ID:   func(w submit.Worker) string { return w.Instance },
		JSON: func(w submit.Worker) any { return newWorkerJSON(w) },

		Optional: []string{"ADDR", "HOST", "QUEUES", "HANDLERS", "ENFORCES"},

		Truncate: true, // JSON has all of the labels
	}
}

// httpAddr is the address of a worker for plain HTTP, or "" if only its own machine, another one, gets there.
func httpAddr(addr, host string) string {
	at, _, _ := net.SplitHostPort(addr)
	if here, err := os.Hostname(); daemon.IsLoopback(at) && err == nil && host != "" && host != here {
		return ""
	}
	return addr
}

func WorkerState(w submit.Worker) string {
	switch {
	case w.Draining:
		return "draining"
	case w.Alive && w.Drained:
		return "drained"
	case w.Alive:
		return "alive"
	}
	return "gone"
}

// workerJSON is a worker as JSON shows it.
type workerJSON struct {
	Instance string            `json:"instance"`
	Name     string            `json:"name"`
	State    string            `json:"state"`
	Addr     string            `json:"addr,omitempty"`
	Host     string            `json:"host,omitempty"`
	PID      int               `json:"pid,omitempty"`
	Version  string            `json:"version,omitempty"`
	Slots    int               `json:"slots"`
	Queues   []string          `json:"queues,omitempty"` // none: all
	Handlers []string          `json:"handlers,omitempty"`
	Commands *bool             `json:"commands,omitempty"` // false: it runs none
	Offers   task.Amounts      `json:"offers,omitempty"`   // mem in bytes
	Enforces []string          `json:"enforces,omitempty"` // of the offers
	Labels   map[string]string `json:"labels,omitempty"`
	Since    time.Time         `json:"since,omitzero"`
	Tasks    []string          `json:"tasks"`
}

func newWorkerJSON(w submit.Worker) workerJSON {
	j := workerJSON{
		Instance: w.Instance, Name: w.Name, State: WorkerState(w), Addr: w.Addr, Host: w.Host, PID: w.PID,
		Version: w.Version, Slots: w.Slots, Queues: w.Queues, Handlers: w.Handlers, Commands: w.Commands, Offers: w.Offers, Enforces: w.Enforces, Labels: w.Labels, Tasks: []string{},
	}
	if w.Alive {
		j.Since = w.Since.UTC()
	}
	for _, id := range w.Assigned {
		j.Tasks = append(j.Tasks, string(id))
	}
	return j
}
