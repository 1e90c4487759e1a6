package worker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

func TestDiskFaultsStopStartsAndExcuseFailures(t *testing.T) {
	size := filetree.DiskAmount{Bytes: 1 << 40, Inodes: 1 << 20}
	half := filetree.DiskAmount{Bytes: 1 << 39, Inodes: 1 << 19}
	noBytes, noInodes := filetree.DiskAmount{Inodes: half.Inodes}, filetree.DiskAmount{Bytes: half.Bytes}
	for _, tt := range []struct {
		name            string
		with, without   filetree.DiskAmount // free space with and without the command's files
		probe           error
		attempt         attempt
		outcome         task.Outcome
		text, nextStart string
	}{
		{name: "healthy", with: half, without: half, outcome: task.OutcomeFailed},
		{name: "full", with: noBytes, without: noBytes, outcome: task.OutcomeInterrupted, text: "is full", nextStart: "is full"},
		{name: "no inodes", with: noInodes, without: noInodes, outcome: task.OutcomeInterrupted, text: "out of inodes", nextStart: "out of inodes"},
		{name: "read-only", with: half, without: half, probe: syscall.EROFS, outcome: task.OutcomeInterrupted, text: "read-only", nextStart: "read-only"},
		{name: "filled by the command", with: noBytes, without: half, outcome: task.OutcomeFailed, text: "files not kept"},
		{name: "at most once", with: noBytes, without: noBytes, attempt: attempt{spec: task.Spec{AtMostOnce: true}}, outcome: task.OutcomeFailed, text: "is full", nextStart: "is full"},
		{name: "third broken disk", with: noBytes, without: noBytes, attempt: attempt{number: 3}, outcome: task.OutcomeFailed, text: "is full", nextStart: "is full"},
		{name: "after two retries", with: noBytes, without: noBytes, attempt: attempt{number: 3, charged: 2}, outcome: task.OutcomeInterrupted, text: "is full", nextStart: "is full"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, err := openDirectory(Config{Dir: t.TempDir(), OutputTotal: 1 << 20}, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer d.close()
			s, err := d.takeScratch(d.runAs)
			if err = errors.Join(err, d.disk.checkBefore(&tt.attempt)); err != nil {
				t.Fatal(err)
			}
			defer d.returnScratch(s)
			file := filepath.Join(s.path, "partial")
			if err := os.WriteFile(file, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			d.disk.probe = func(string) error { return tt.probe }
			d.disk.usageOf = func(string) filetree.DiskUsage {
				if _, err := os.Stat(file); err == nil {
					return filetree.DiskUsage{Size: size, Free: tt.with}
				}
				return filetree.DiskUsage{Size: size, Free: tt.without}
			}
			r := task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}
			d.excuseFailure(&tt.attempt, s, time.Now(), &r)
			if r.Outcome != tt.outcome || !strings.Contains(r.Error, tt.text) || tt.text == "" && r.Error != "" {
				t.Errorf("outcome %s, error %q; want %s, %q", r.Outcome, r.Error, tt.outcome, tt.text)
			}
			err = d.disk.checkBefore(&attempt{})
			if (err == nil) != (tt.nextStart == "") || err != nil && !strings.Contains(err.Error(), tt.nextStart) {
				t.Errorf("next start: %v, want %q", err, tt.nextStart)
			}
		})
	}
}

// An element that fills the disk on every attempt must fail eventually.
func TestDiskRerunsOfAnElementAreLimited(t *testing.T) {
	d, err := openDirectory(Config{Dir: t.TempDir(), OutputTotal: 1 << 20}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	d.disk.probe = func(string) error { return syscall.EROFS }
	a := attempt{task: "task-0000000007", number: 1, element: 3, unit: new(unit)}
	for rerun := range maxBrokenDiskReruns + 1 {
		r, want := task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}, task.OutcomeInterrupted
		if rerun == maxBrokenDiskReruns {
			want = task.OutcomeFailed
		}
		if d.excuseFailure(&a, nil, time.Now(), &r); r.Outcome != want {
			t.Errorf("attempt %d: outcome %s, want %s", rerun+1, r.Outcome, want)
		}
	}
}
