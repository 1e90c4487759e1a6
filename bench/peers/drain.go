package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"
)

// measureDrain fills a queue that has no worker, and measures the rate at which the workers then empty it.
func measureDrain(ctx context.Context, t *trial, _ []string, v values) error {
	t.holdsWorker = true
	q, err := startQueue(ctx, t)
	if err != nil {
		return err
	}
	defer q.close()
	batches, err := submitAll(ctx, q, t.cfg.waiting, batchSize, taskSpec{})
	if err != nil {
		return err
	}
	tasks := len(batches) * batchSize
	readCPU, start := t.startCPUMeter(), time.Now()
	if err := q.completions.release(); err != nil {
		return err
	}
	if err := q.finish(ctx); err != nil {
		return err
	}
	v["drain"] = float64(tasks) / time.Since(start).Seconds()
	used, err := readCPU()
	v.addCPU("drain", used, tasks)
	if err != nil || t.kind.service == nil { // A peer's server can be a tree of processes.
		return err
	}
	for _, p := range t.processes {
		peak, err := peakMemory(p.cmd.Process.Pid)
		if err != nil {
			return err
		}
		v["drain_memory_"+roleOf(p.name)] += peak
	}
	return nil
}

var peakPattern = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// peakMemory returns the peak resident memory of a process, in MiB.
func peakMemory(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	match := peakPattern.FindSubmatch(status)
	if match == nil {
		return 0, fmt.Errorf("process %d reports no peak memory", pid)
	}
	kib, err := strconv.ParseFloat(string(match[1]), 64)
	return kib / 1024, err
}
