package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// startProfiles starts "perf record" for each of the trial's processes, if -profile is set. The returned function
// stops the recordings.
func (t *trial) startProfiles() (stop func() error) {
	if t.cfg.profile == "" {
		return func() error { return nil }
	}
	stops := []func() error{t.startProfile("client", os.Getpid())}
	for _, p := range t.processes {
		stops = append(stops, t.startProfile(p.name, p.cmd.Process.Pid))
	}
	return func() (err error) {
		for _, stop := range stops {
			err = errors.Join(err, stop())
		}
		return err
	}
}

// startProfile records one process until the returned function is called, or until the process exits.
func (t *trial) startProfile(name string, pid int) (stop func() error) {
	file := filepath.Join(t.cfg.profile, fmt.Sprintf("%s.%s.%s.data", t.kind.name, t.figure, name))
	cmd := exec.Command("perf", "record", "--quiet", "--no-bpf-event", "-g", "--freq", "999", "--pid", fmt.Sprint(pid), "--output", file)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := errors.Join(os.MkdirAll(t.cfg.profile, 0o755), cmd.Start()); err != nil {
		return func() error { return fmt.Errorf("profile %s: %w", name, err) }
	}
	return func() error {
		_ = cmd.Process.Signal(syscall.SIGINT)
		// After it has written the file, perf ends itself with the signal.
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("profile %s: perf: %w: %s", name, err, &stderr)
		}
		return nil
	}
}
