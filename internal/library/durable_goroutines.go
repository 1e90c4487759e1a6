package library

import (
	"bytes"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
)

// Caller implements [journal.Goroutines].
func (f *Function) Caller() journal.Caller {
	id := goroutineID()
	return journal.Caller{ID: id, IsBackground: id != f.goroutine.Load()}
}

// IsReacting implements [journal.Goroutines]. Without it, a replay of a fan-out would need the recorded time between
// all outcomes.
func (f *Function) IsReacting(id uint64) bool {
	if runtime.NumGoroutine() > maxInspected {
		return true
	}
	working := workingGoroutines()
	return working[id] || working[f.goroutine.Load()]
}

// maxInspected limits how long an inspection stops the process, to about 50 ms.
const maxInspected = 5000

// An inspection lists the goroutines of the process that are working.
type inspection struct{ working map[uint64]bool }

// An inspection stops all goroutines, so the functions of a process share their inspections.
var (
	inspectionTurn = make(chan struct{}, 1)   // held during an inspection; protects the field of every inspection
	nextInspection atomic.Pointer[inspection] // nil, or an inspection that has not started
)

// workingGoroutines returns the goroutines that were working at some moment during the call.
func workingGoroutines() map[uint64]bool {
	var shared *inspection
	for shared == nil {
		nextInspection.CompareAndSwap(nil, new(inspection))
		shared = nextInspection.Load()
	}
	inspectionTurn <- struct{}{}
	defer func() { <-inspectionTurn }()
	if shared.working == nil {
		nextInspection.Store(nil)
		started := time.Now()
		shared.working = parseWorking(allStacks())
		time.Sleep(2 * time.Since(started)) // The process keeps two thirds of its time.
	}
	return shared.working
}

func allStacks() []byte {
	for size := 4 << 10 * runtime.NumGoroutine(); ; size *= 2 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return stacks[:n]
		}
	}
}

// blockedStates start the states of a goroutine that waits for another goroutine.
var blockedStates = []string{"chan ", "select", "sync.", "semacquire"}

// parseWorking reads lines such as "goroutine 7 [chan receive, 2 minutes]:". An unknown state counts as working.
func parseWorking(stacks []byte) map[uint64]bool {
	working := make(map[uint64]bool)
	for line := range bytes.Lines(stacks) {
		if header, ok := bytes.CutPrefix(line, []byte("goroutine ")); ok {
			number, _, _ := strings.Cut(string(header), " ")
			_, state, _ := strings.Cut(string(header), "[")
			id, _ := strconv.ParseUint(number, 10, 64)
			working[id] = !slices.ContainsFunc(blockedStates, func(prefix string) bool { return strings.HasPrefix(state, prefix) })
		}
	}
	return working
}
