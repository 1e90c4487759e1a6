package worker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// fakeAssignment simulates one assignment znode. Each call of Set consumes one entry of the faults
// field.
type fakeAssignment struct {
	data    []byte
	zxid    int64 // 0 if the znode does not exist
	faults  []fault
	sets    int
	version int32
}

func (f *fakeAssignment) Get(context.Context, string) ([]byte, coordinator.Stat, error) {
	if f.zxid == 0 {
		return nil, coordinator.Stat{}, coordinator.ErrNoNode
	}
	return f.data, coordinator.Stat{Czxid: f.zxid, Version: f.version}, nil
}

func (f *fakeAssignment) Set(ctx context.Context, path string, data []byte, version int32) (coordinator.Stat, error) {
	f.sets++
	var next fault
	if len(f.faults) > 0 {
		next, f.faults = f.faults[0], f.faults[1:]
	}
	if errors.Is(next.err, coordinator.ErrBadVersion) { // simulate a concurrent write
		f.version++
		return coordinator.Stat{}, next.err
	}
	if f.zxid != 0 && version != f.version {
		return coordinator.Stat{}, fmt.Errorf("version %d, not %d: %w", f.version, version, coordinator.ErrBadVersion)
	}
	if f.zxid != 0 && (next.err == nil || next.applied) {
		f.data = data
		f.version++
	}
	_, stat, err := f.Get(ctx, path)
	return stat, errors.Join(err, next.err)
}

// The start time is written to the assignment only for tasks that were lost in an earlier crash.
func TestMarkStarted(t *testing.T) {
	unknown := fmt.Errorf("%w: connection lost", coordinator.ErrUnknownOutcome)
	started, alone := `{"attempt":2,"lost":1,"started":%d}`, `{"attempt":3,"lost":2,"started":%d,"alone":true}`
	tests := []struct {
		name   string
		data   string
		zxid   int64
		faults []fault
		want   string
		sets   int
		err    error
	}{
		{name: "first run", data: `{"attempt":1}`, zxid: 7, want: `{"attempt":1}`},
		{name: "manual assignment", zxid: 7},
		{name: "lost once", data: `{"attempt":2,"lost":1}`, zxid: 7, want: started, sets: 1},
		{name: "suspect", data: `{"attempt":3,"lost":2}`, zxid: 7, want: alone, sets: 1},
		{name: "moved", data: `{"attempt":2,"lost":1}`, err: ErrMoved},
		{name: "moved away and back", data: `{"attempt":2,"lost":1}`, zxid: 8, want: `{"attempt":2,"lost":1}`, err: ErrMoved},
		{name: "concurrent write", data: `{"attempt":2,"lost":1}`, zxid: 7, want: started, sets: 2,
			faults: []fault{{coordinator.ErrBadVersion, false}}},
		{name: "reply lost, applied", data: `{"attempt":2,"lost":1}`, zxid: 7, faults: []fault{{unknown, true}}, want: started, sets: 1},
		{name: "reply lost, not applied", data: `{"attempt":2,"lost":1}`, zxid: 7, faults: []fault{{unknown, false}}, want: started, sets: 2},
		{name: "disk full for a while", data: `{"attempt":2,"lost":1}`, zxid: 7, want: started, sets: 3,
			faults: []fault{{coordinator.ErrTryLater, false}, {coordinator.ErrTryLater, false}}},
		{name: "refused", data: `{"attempt":2,"lost":1}`, zxid: 7, faults: []fault{{coordinator.ErrNoAuth, false}}, sets: 1, err: coordinator.ErrNoAuth},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeAssignment{[]byte(tt.data), tt.zxid, tt.faults, 0, 3}
			a := &attempt{instance: "w", task: taskNumber(1), fence: 7, assigned: task.ParseAssignment([]byte(tt.data))}
			began := time.Now()
			err := markStarted(t.Context(), f, a)
			if !errors.Is(err, tt.err) || f.sets != tt.sets {
				t.Fatalf("%s: got %v after %d sets, want %v after %d", tt.name, err, f.sets, tt.err, tt.sets)
			}
			if err != nil {
				if tt.want != "" && string(f.data) != tt.want {
					t.Errorf("%s: the recreated assignment was overwritten with %s", tt.name, f.data)
				}
				return
			}
			got := task.ParseAssignment(f.data)
			if got.Marked() && got.Started < began.UnixMilli() {
				t.Errorf("%s: started %d, before %d", tt.name, got.Started, began.UnixMilli())
			}
			want := task.ParseAssignment([]byte(strings.Replace(tt.want, "%d", strconv.FormatInt(got.Started, 10), 1)))
			if got != want || a.assigned != want {
				t.Errorf("%s: %+v, attempt has %+v, want %+v", tt.name, got, a.assigned, want)
			}
		})
	}
}

func TestMarkStartedStopsOnSessionLoss(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(coordinator.ErrSessionLost)
	f := &fakeAssignment{nil, 7, []fault{{coordinator.ErrNoServer, false}}, 0, 0}
	a := &attempt{instance: "w", task: taskNumber(1), fence: 7, assigned: task.Assignment{Attempt: 2, Lost: 1}}
	if err := markStarted(ctx, f, a); err == nil || a.assigned.Started != 0 {
		t.Errorf("writeStarted = %v, attempt has %+v", err, a.assigned)
	}
}

func TestRecordCountsWorkerDeaths(t *testing.T) {
	a := &attempt{number: 4, assigned: task.Assignment{Lost: 2}, spec: task.Spec{Shell: "false", Retries: 3}}
	for outcome, want := range map[task.Outcome]int{task.OutcomeFailed: 2, task.OutcomeInterrupted: 2, task.OutcomeLost: 3} {
		if r, _ := a.conclude(task.Attempt{Outcome: outcome}); r.Deaths != want {
			t.Errorf("%s: %d deaths, want %d", outcome, r.Deaths, want)
		}
	}
}
