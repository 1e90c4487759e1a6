package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

const (
	rampUp      = 4 * time.Second // the time between the first full backlog and the measurement
	backlogTime = 3 * time.Second // the amount of waiting work that the client maintains
)

func utilizationWorkload(cfg config) *workload {
	w := &workload{
		rows: []row{
			{"workers", "workers", "%.0f"},
			{"slots", "slots per worker", "%.0f"},
			{"utilization", "slot utilization, %", "%.1f"},
			{"rate", "tasks per second", "%.0f"},
			{"backlog", "fewest tasks not yet started", "%.0f"},
			{"cpu_server", "CPU, % of a core: server", "%.0f"},
			{"cpu_master", "  master", "%.0f"},
			{"cpu_workers", "  all workers", "%.0f"},
			{"cpu_client", "  client", "%.0f"},
		},
		Method: fmt.Sprintf(`A slot counts as busy only while a handler sleeps, and for at most the task's nominal duration.
The measurement lasts %v. It excludes a ramp-up of %v and the drain. The client keeps %v of work waiting.
Of 10 mixed tasks, 6 need one slot, 2 need two slots, 1 needs half a worker's memory, and 1 needs a label that half the workers have.
Uniform tasks need one slot. All workers run in one process, each with its own session.`, cfg.window, rampUp, backlogTime),
	}
	for _, c := range []struct {
		name  string
		took  time.Duration
		mixed bool
	}{
		{"10 ms, mixed", 10 * time.Millisecond, true},
		{"100 ms, mixed", 100 * time.Millisecond, true},
		{"1 s, mixed", time.Second, true},
		{"1 s, uniform", time.Second, false},
	} {
		// Every column needs about the same number of tasks per second.
		workers := max(1, int(time.Duration(cfg.workers)*c.took/time.Second))
		w.Columns = append(w.Columns, column{Name: c.name, kind: mwKind, measure: func(ctx context.Context, t *trial, v values) error {
			return measureUtilization(ctx, t, workers, c.took, c.mixed, v)
		}})
	}
	return w
}

// sleepTask returns the task number i of the load.
func sleepTask(i int, took time.Duration, mixed bool, workerSlots int) task.Spec {
	spec, order := task.Spec{Handler: "sleep"}, sleepOrder{Took: took, Slots: 1}
	switch {
	case !mixed:
	case i%5 == 0 && workerSlots > 1:
		order.Slots, spec.Needs = 2, task.Amounts{task.CPUs: 2}
	case i%10 == 3:
		spec.Needs = task.Amounts{task.Memory: sleeperMemory / 2}
	case i%10 == 7:
		spec.On = map[string]string{"zone": "0"}
	}
	spec.Payload, _ = json.Marshal(order) // Two integers cannot fail.
	return spec
}

func measureUtilization(ctx context.Context, t *trial, workers int, took time.Duration, mixed bool, v values) error {
	servers, err := startRoles(ctx, t)
	if err != nil {
		return err
	}
	f := feeder{spec: func(i int) task.Spec { return sleepTask(i, took, mixed, t.cfg.workerSlots) }}
	if f.ask, f.answers, err = startSleepers(ctx, t, workers); err != nil {
		return err
	}
	c, err := openDirect(servers)
	if err != nil {
		return err
	}
	defer c.Close()
	capacity := workers * t.cfg.workerSlots
	f.client, f.backlog = c, capacity*int(backlogTime/took)

	if _, _, err := f.feed(ctx, 0); err != nil {
		return err
	}
	first, _, err := f.feed(ctx, rampUp)
	if err != nil {
		return err
	}
	readCPU := t.startCPUMeter()
	last, fewest, err := f.feed(ctx, t.cfg.window)
	if err != nil {
		return err
	}
	used, err := readCPU()
	window := (last.At - first.At).Seconds()
	for name, seconds := range used {
		v["cpu_"+name] = 100 * seconds / window
	}
	v["workers"], v["slots"], v["backlog"] = float64(workers), float64(t.cfg.workerSlots), float64(fewest)
	v["utilization"] = 100 * (last.Busy - first.Busy).Seconds() / window / float64(capacity)
	v["rate"] = float64(last.Started-first.Started) / window
	return err
}

// startSleepers starts the process that hosts the workers, and returns its stdin and stdout.
func startSleepers(ctx context.Context, t *trial, workers int) (io.Writer, *bufio.Reader, error) {
	cmd := t.self("sleepers", t.servers, strconv.Itoa(workers), strconv.Itoa(t.cfg.workerSlots))
	cmd.Env = append(cmd.Env, "TMPDIR="+t.dir) // The workers exit without removing their sockets.
	ask, answers, err := t.startPiped("workers", cmd)
	if err != nil {
		return nil, nil, err
	}
	return ask, answers, t.awaitWorkers(ctx, workers)
}

// A feeder submits tasks as fast as the workers start them.
type feeder struct {
	client    *submit.Client
	spec      func(i int) task.Spec
	backlog   int // the number of tasks that should be waiting
	submitted int
	ask       io.Writer
	answers   *bufio.Reader
}

// feed refills the backlog at least once, and continues for the duration d. It returns the final
// reading and the smallest backlog that it saw.
func (f *feeder) feed(ctx context.Context, d time.Duration) (r meterReading, fewest int, err error) {
	if r, err = f.read(); err != nil {
		return r, 0, err
	}
	fewest = f.submitted - r.Started
	for end := r.At + d; ; {
		specs := make([]task.Spec, max(0, f.backlog-(f.submitted-r.Started)))
		for i := range specs {
			specs[i] = f.spec(f.submitted + i)
		}
		if len(specs) > 0 {
			if _, err := f.client.SubmitMany(ctx, specs); err != nil {
				return r, 0, err
			}
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return r, 0, err
		}
		if r, err = f.read(); err != nil {
			return r, 0, err
		}
		// The new tasks are not counted, because they may have arrived only just now.
		fewest = min(fewest, max(0, f.submitted-r.Started))
		if f.submitted += len(specs); r.At >= end {
			return r, fewest, nil
		}
	}
}

func (f *feeder) read() (r meterReading, err error) {
	if _, err = fmt.Fprintln(f.ask); err == nil {
		_, err = fmt.Fscanln(f.answers, &r.At, &r.Busy, &r.Started)
	}
	if err != nil {
		err = fmt.Errorf("read the workers' busy time: %w", err)
	}
	return r, err
}
