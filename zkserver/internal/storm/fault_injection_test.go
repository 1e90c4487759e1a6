package storm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A faultKind is a type of fault. The -storm.only flag accepts the same values.
type faultKind string

const (
	killed          faultKind = "kill -9"
	killedAll       faultKind = "kill -9 of all"
	terminated      faultKind = "planned stop"
	paused          faultKind = "SIGSTOP"
	stuttering      faultKind = "stops and goes" // simulates a very slow machine or disk
	isolated        faultKind = "cut off"
	outboundBlocked faultKind = "not heard by the others"
	inboundBlocked  faultKind = "does not hear the others"
	pairPartitioned faultKind = "cut from one other"
	oneWay          faultKind = "not heard by one other"
	clientsBlocked  faultKind = "cut from clients"
	reset           faultKind = "connections reset"
	delayed         faultKind = "slow network"
	fullDisk        faultKind = "full disk"
	wiped           faultKind = "directory lost"
)

// faultWeights lists the faults with their relative frequencies.
var faultWeights = []struct {
	kind   faultKind
	weight int
}{
	{killed, 6}, {killedAll, 1}, {terminated, 2}, {paused, 4}, {stuttering, 1}, {isolated, 3}, {outboundBlocked, 2}, {inboundBlocked, 2},
	{pairPartitioned, 2}, {oneWay, 2}, {clientsBlocked, 2}, {reset, 2}, {delayed, 2}, {fullDisk, 2}, {wiped, 1},
}

// A storm injects a random sequence of faults into an ensemble.
type storm struct {
	*ensemble
	rng  *rand.Rand
	log  func(format string, args ...any)
	hits map[faultKind]int
	load *load
}

// run injects the given number of faults, sometimes two at a time, and reverts each after a random
// duration.
func (s *storm) run(faults int) {
	for done := 0; done < faults; {
		together := 1
		if done+1 < faults && s.rng.IntN(4) == 0 && faultKind(*only) != wiped {
			together = 2
		}
		var undo []func()
		var what []string
		for _, at := range s.rng.Perm(len(s.members))[:together] {
			m := s.members[at]
			if leader := s.leader(); together == 1 && leader != nil && s.rng.IntN(2) == 0 {
				m = leader // prefer the leader, whose failure matters most
			}
			k := s.pick(m, together == 1)
			what = append(what, fmt.Sprintf("%s: %s", m.name, k))
			undo = append(undo, s.inject(k, m))
			s.hits[k]++
			done++
		}
		lasts := 100*time.Millisecond + s.upTo(2*time.Second)
		if s.rng.IntN(8) == 0 {
			lasts += sessionTimeout
		}
		s.log("fault %d: %s, for %v", done, strings.Join(what, ", "), lasts.Round(time.Millisecond))
		time.Sleep(lasts)
		for _, f := range undo {
			f()
		}
		time.Sleep(s.upTo(1500 * time.Millisecond))
	}
}

func (s *storm) upTo(d time.Duration) time.Duration { return time.Duration(s.rng.Int64N(int64(d))) }

// pick chooses a fault that is possible for m. The alone parameter is false if another fault is
// injected at the same time.
func (s *storm) pick(m *member, alone bool) faultKind {
	if *only != "" {
		return faultKind(*only)
	}
	for {
		all := 0
		for _, k := range faultWeights {
			all += k.weight
		}
		n := s.rng.IntN(all)
		for _, k := range faultWeights {
			if n -= k.weight; n < 0 {
				if s.product.survives(k.kind) && (k.kind != fullDisk || m.disk != nil) && (k.kind != wiped || alone) {
					return k.kind
				}
				break
			}
		}
	}
}

// inject injects a fault and returns a function that reverts it.
func (s *storm) inject(k faultKind, m *member) (undo func()) {
	other := s.members[(m.number-1+1+s.rng.IntN(len(s.members)-1))%len(s.members)]
	switch k {
	case killed:
		m.kill()
		return m.start
	case killedAll:
		for _, one := range s.members {
			one.kill()
		}
		return s.start
	case terminated:
		m.terminate()
		return m.start
	case paused:
		m.stop()
		return m.cont
	case stuttering:
		for range 20 {
			m.stop()
			time.Sleep(s.upTo(60 * time.Millisecond))
			m.cont()
			time.Sleep(s.upTo(20 * time.Millisecond))
		}
		return func() {}
	case reset:
		for route, links := range s.proxies {
			if route[0] == m.number || route[1] == m.number {
				for _, l := range links {
					l.reset()
				}
			}
		}
		m.clientProxy.reset()
		return func() {}
	case wiped:
		m.kill()
		m.wipe()
		return func() {
			m.start()
			s.awaitVoter(m)
		}
	case fullDisk:
		m.disk.fill()
		return m.disk.empty
	case delayed:
		delay := s.upTo(100 * time.Millisecond)
		return s.degradeWires(func(from, to int) bool { return from == m.number || to == m.number }, false, delay)
	}
	return s.degradeWires(func(from, to int) bool {
		switch k {
		case isolated:
			return from != 0 && to != 0 && (from == m.number || to == m.number)
		case outboundBlocked:
			return to != 0 && from == m.number
		case inboundBlocked:
			return from != 0 && to == m.number
		case pairPartitioned:
			return from == m.number && to == other.number || from == other.number && to == m.number
		case oneWay:
			return from == m.number && to == other.number
		case clientsBlocked:
			return from == 0 && to == m.number || from == m.number && to == 0
		}
		panic("no such fault: " + k)
	}, true, 0)
}

// degradeWires cuts or delays the wires that the predicate selects, and returns a function that
// restores them.
func (s *storm) degradeWires(which func(from, to int) bool, cut bool, delay time.Duration) (undo func()) {
	var hurt []*wire
	for route, w := range s.wires {
		if route[0] != route[1] && which(route[0], route[1]) {
			w.set(cut, delay)
			hurt = append(hurt, w)
		}
	}
	return func() {
		for _, w := range hurt {
			w.set(false, 0)
		}
	}
}

// awaitVoter waits until a member whose directory was wiped is a voter again. It verifies this by
// killing another member and checking that writes still succeed. No other member may be wiped until
// awaitVoter returns.
func (s *storm) awaitVoter(m *member) {
	other := s.members[m.number%len(s.members)]
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
		if !within(time.Minute, func() bool { return m.mode() != "" }) {
			break
		}
		other.kill()
		before := s.load.acked.Load()
		counts := within(5*time.Second, func() bool { return s.load.acked.Load() > before+10 })
		other.start()
		if counts {
			return
		}
	}
	s.t.Fatalf("%s lost its directory and has not come back as a voter, mode %q", m.name, m.mode())
}

// diskSizeOption is the tmpfs size of a member's disk. It fits several log segments and the
// snapshots.
const diskSizeOption = "size=192m"

// A disk is a small file system that only one member uses.
type disk struct {
	t   testing.TB
	dir string
}

// mountDisks mounts a tmpfs on each member's data directory, if mounting is permitted.
func (e *ensemble) mountDisks(t testing.TB) {
	t.Helper()
	for _, m := range e.members {
		if err := syscall.Mount("storm", m.dir, "tmpfs", 0, diskSizeOption); err != nil {
			t.Logf("not tested: full disks (mount: %v)", err)
			return
		}
		m.disk = &disk{t, m.dir}
		t.Cleanup(func() {
			m.kill()
			if err := syscall.Unmount(m.dir, 0); err != nil {
				t.Errorf("unmount %s: %v", m.dir, err)
			}
		})
	}
}

func (d *disk) filler() string { return filepath.Join(d.dir, "filler") }

// fill uses up all free space on the disk.
func (d *disk) fill() {
	f, err := os.Create(d.filler())
	if err != nil {
		d.t.Error(err)
		return
	}
	defer f.Close()
	for b := make([]byte, 1<<20); len(b) > 0; {
		if _, err := f.Write(b); errors.Is(err, syscall.ENOSPC) {
			b = b[:len(b)/2]
		} else if err != nil {
			d.t.Error(err)
			return
		}
	}
}

func (d *disk) empty() {
	if err := os.Remove(d.filler()); err != nil {
		d.t.Error(err)
	}
}

// wipe deletes everything in the member's data directory.
func (m *member) wipe() {
	m.t.Helper()
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(m.dir, e.Name())); err != nil {
			m.t.Fatal(err)
		}
	}
}
