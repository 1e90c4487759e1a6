package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// layerWidth is the number of steps in each layer of a layered workflow.
const layerWidth = 100

// shapes lists the workflows. The function "after" returns the dependencies of step i of n.
var shapes = []struct {
	name  string
	after func(i, n int) []int
}{
	{"layers", func(i, _ int) []int {
		if i < layerWidth {
			return nil
		}
		previous := i/layerWidth*layerWidth - layerWidth
		return []int{i - layerWidth, previous + (i+1)%layerWidth}
	}},
	{"fan-in", func(i, n int) (all []int) {
		for j := 0; i == n-1 && j < i; j++ {
			all = append(all, j)
		}
		return all
	}},
	{"chain", afterPrevious},
}

func afterPrevious(i, _ int) []int {
	if i == 0 {
		return nil
	}
	return []int{i - 1}
}

// measureChain compares the time per step of a chain, including its submit, with the latency of a single task. It
// measures the latency both before and after the chain, because a machine's speed can change within seconds.
func measureChain(ctx context.Context, t *trial, q *queue, v values) error {
	const steps = 1000
	before, _, err := latency(ctx, q, steps/2, timeTask)
	if err != nil {
		return err
	}
	run := make(values)
	if err := runWorkflow(ctx, t, steps, afterPrevious, run); err != nil {
		return err
	}
	after, _, err := latency(ctx, q, steps/2, timeTask)
	perStep := run["total"] / steps
	v["chain"], v["chain_p50"] = perStep*1e3, (before+after).Seconds()/2*1e3
	v["chain_ratio"] = v["chain"] / v["chain_p50"]
	return err
}

func workflowWorkload(config) *workload {
	w := &workload{
		rows: []row{
			{"steps", "steps", "%.0f"},
			{"total", "submit to result, s", "%.2f"},
			{"submit", "  submit alone, s", "%.2f"},
			{"rate", "steps per second", "%.0f"},
			{"cpu_server", "CPU time per step, µs: server", "%.0f"},
			{"cpu_master", "  master", "%.0f"},
			{"cpu_worker", "  worker", "%.0f"},
		},
		Method: fmt.Sprintf(`Each step is a no-op handler on one worker with %d slots. The times cover "mw submit --file" and "mw wait".
Layers have %d steps, each of which depends on two steps of the previous layer. In a fan-in, the last step depends on all others.`, slots, layerWidth),
	}
	for _, s := range shapes {
		w.Columns = append(w.Columns, column{Name: s.name, kind: mwKind, measure: func(ctx context.Context, t *trial, v values) error {
			return measureWorkflow(ctx, t, s.after, v)
		}})
	}
	return w
}

func measureWorkflow(ctx context.Context, t *trial, after func(i, n int) []int, v values) error {
	q, err := startQueue(ctx, t)
	if err != nil {
		return err
	}
	defer q.close()
	if err := warm(ctx, q); err != nil {
		return err
	}
	return runWorkflow(ctx, t, t.cfg.steps, after, v)
}

// runWorkflow runs a workflow of n steps on the trial's cluster.
func runWorkflow(ctx context.Context, t *trial, n int, after func(i, n int) []int, v values) error {
	file := filepath.Join(t.dir, "workflow.json")
	if err := writeWorkflow(file, n, after); err != nil {
		return err
	}
	readCPU := t.startCPUMeter()
	start := time.Now()
	id, err := runToEnd(ctx, t.command(t.found["mw"], "submit", "--file", file, "--id-only"))
	if err != nil {
		return err
	}
	v["submit"] = time.Since(start).Seconds()
	if _, err := runToEnd(ctx, t.command(t.found["mw"], "wait", id)); err != nil { // fails unless every step succeeded
		return err
	}
	v["total"] = time.Since(start).Seconds()
	v["steps"], v["rate"] = float64(n), float64(n)/v["total"]
	used, err := readCPU()
	for _, p := range t.processes {
		v["cpu_"+p.name] = used[p.name] * 1e6 / float64(n)
	}
	return err
}

func writeWorkflow(path string, n int, after func(i, n int) []int) error {
	type step struct {
		Handler string   `json:"handler"`
		After   []string `json:"after,omitempty"`
	}
	steps := make(map[string]step)
	for i := range n {
		s := step{Handler: "nothing"}
		for _, j := range after(i, n) {
			s.After = append(s.After, fmt.Sprint("s", j))
		}
		steps[fmt.Sprint("s", i)] = s
	}
	text, err := json.Marshal(map[string]map[string]step{"tasks": steps})
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
