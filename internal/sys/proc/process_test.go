package proc

import (
	"syscall"
	"testing"
)

const sampleStat = "7 (a) Z (b) T 5 6 6 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99 0 0 0 0 0 0 0 0 0 512 2 16384 0 0 0 17"

func TestParseStat(t *testing.T) {
	want := Process{PID: 7, Parent: 5, Group: 6, started: "99", stopped: true, blocked: 512, ignored: 2, caught: 16384}
	p, ok := parseStat(7, []byte(sampleStat))
	if !ok || p != want {
		t.Errorf("got %+v, %v, want %+v", p, ok, want)
	}
	if !p.Handles(syscall.SIGTERM) || !p.Ignores(syscall.SIGINT) || p.Survives(syscall.SIGHUP) {
		t.Error("want a process that handles SIGTERM, ignores SIGINT and dies of SIGHUP")
	}
}

func FuzzParseStat(f *testing.F) {
	f.Add([]byte(sampleStat))
	f.Fuzz(func(t *testing.T, stat []byte) {
		if p, ok := parseStat(7, stat); ok && p.started == "" {
			t.Errorf("%+v has no start time", p)
		}
	})
}
