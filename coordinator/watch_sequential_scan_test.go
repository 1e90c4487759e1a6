package coordinator

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/mwqueue/mw/task"
)

// statAfter returns a directory's Stat after the given numbers of creations and deletions.
func statAfter(czxid int64, creations uint32, deletions int) Stat {
	return Stat{
		Czxid:       czxid,
		Cversion:    int32(creations + uint32(deletions)),
		NumChildren: int(int32(creations)) - deletions,
	}
}

// After any creations and deletions, a childCounter either sets its outdated flag or accounts for
// every child. A child is accounted for if it was in the last listing or was found by a scan.
func TestChildCounterMissesNoChange(t *testing.T) {
	if testing.Short() {
		t.Skip("single-goroutine model test; runs only without -short")
	}
	rapid.Check(t, func(t *rapid.T) {
		there := make(map[string]bool) // the actual children
		known := make(map[string]bool) // the children known to the counter's owner
		creations, deletions, odd := uint32(0), 0, 0
		var tl childCounter
		tl.reset(statAfter(1, 0, 0), 0, 0)
		t.Repeat(map[string]func(*rapid.T){
			"sequential": func(*rapid.T) { there[task.Seq(creations).String()] = true; creations++ },
			"by hand": func(t *rapid.T) {
				odd++
				there[string(rune('a'+odd%26))+task.Seq(odd).String()] = true
				creations++
			},
			"delete": func(t *rapid.T) {
				if len(there) > 0 {
					delete(there, rapid.SampledFrom(slices.Sorted(maps.Keys(there))).Draw(t, "name"))
					deletions++
				}
			},
			"look": func(t *rapid.T) {
				stat := statAfter(1, creations, deletions)
				n, ok := tl.assigned(stat)
				if !ok {
					t.Fatal("assigned rejected a valid Stat")
				}
				found := 0
				for i := range n {
					if name := (tl.next + task.Seq(i)).String(); there[name] {
						known[name] = true
						found++
					}
				}
				tl.advance(stat, n, found, true)
				if tl.outdated {
					return
				}
				if len(known) != len(there) {
					t.Fatalf("%d known, %d there", len(known), len(there))
				}
				for name := range there {
					if !known[name] {
						t.Fatalf("%s is not known", name)
					}
				}
			},
			"list": func(t *rapid.T) {
				clear(known)
				for name := range there {
					known[name] = true
				}
				tl.reset(statAfter(1, creations, deletions), len(there), task.Seq(creations))
				if tl.outdated {
					t.Fatal("outdated after a listing")
				}
			},
			"": func(*rapid.T) {},
		})
	})
}

func TestChildCounterDetectsRecreatedDirectory(t *testing.T) {
	var tl childCounter
	tl.reset(statAfter(1, 10, 0), 10, 10)
	if _, ok := tl.assigned(statAfter(2, 12, 0)); ok {
		t.Error("a recreated directory was not detected")
	}
	if _, ok := tl.assigned(statAfter(1, 9, 0)); ok {
		t.Error("a decreased counter was not detected")
	}
	if n, ok := tl.assigned(statAfter(1, 13, 2)); n != 3 || !ok {
		t.Errorf("given = %d, %v", n, ok)
	}
}

// Listings that deletions trigger use at most 1 % of the time, however long one listing takes. If a
// child with a non-sequential name may have been created, the listing comes sooner.
func TestListingsAreRateLimited(t *testing.T) {
	const cost = 50 * time.Millisecond
	fires := make(chan struct{})
	at := func(creations uint32, deletions int) Stat { return statAfter(1, creations, deletions) }
	tests := []struct {
		name  string
		any   <-chan struct{}
		cost  time.Duration
		stat  Stat // after a listing of 1000 children
		n     int  // numbers assigned since the listing
		found int
		want  time.Duration
	}{
		{"deletion", fires, cost, at(1000, 1), 0, 0, listFactor * cost},
		{"deletion and tasks", fires, cost, at(1003, 1), 3, 3, listFactor * cost},
		{"deletion, cheap listing", fires, time.Millisecond, at(1000, 1), 0, 0, minRelist},
		{"to set a watch", nil, cost, at(1000, 0), 0, 0, listFactor * cost},
		{"to set a watch, cheap listing", nil, time.Millisecond, at(1000, 0), 0, 0, idleTime},
		{"manual name", fires, cost, at(1003, 0), 3, 2, maxRelist},
		{"manual name and deletion", fires, cost, at(1003, 1), 3, 2, maxRelist},
		{"manual name, cheap listing", fires, time.Millisecond, at(1003, 0), 3, 2, minRelist},
		{"nothing", fires, cost, at(1000, 0), 0, 0, 2 * resyncInterval},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			q := &sequenceWatch{cost: tt.cost, listedAt: began, lastArrival: began, emptyScans: idleScans, changed: tt.any, arrival: fires}
			q.counter.reset(at(1000, 0), 1000, 1000)
			q.counter.advance(tt.stat, tt.n, tt.found, true)
			due := false
			for wake := time.Duration(0); !due && time.Since(began) < 2*resyncInterval; time.Sleep(wake) {
				wake, due = q.nextWakeup()
			}
			if took := time.Since(began); took != tt.want {
				t.Errorf("%s: listed again after %v, want %v", tt.name, took, tt.want)
			}
		})
	}
}
