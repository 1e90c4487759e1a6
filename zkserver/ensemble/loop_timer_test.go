package ensemble

import (
	"runtime"
	"testing"
	"time"
)

// The runtime's timer must start every turn that the kernel's timer may miss.
func TestLoopTimerKeepsRuntimeBackstop(t *testing.T) {
	const beat, hour = restTicks * tick, time.Hour
	fired := make(chan struct{}, 1)
	timer := newLoopTimer(true, func() { signal(fired) })
	defer timer.close()
	if runtime.GOOS != "linux" {
		if timer.set(0, hour, unboundedLate); timer.runtimeAt != hour {
			t.Errorf("without a kernel timer, the runtime's timer is set to %v, want %v", timer.runtimeAt, hour)
		}
		return
	}
	for _, step := range []struct {
		at      time.Duration
		allowed lateness
		want    time.Duration
	}{
		{hour, notLate, hour},
		{hour + beat, oneBeatLate, hour + 2*beat},
		{hour + 2*beat, oneBeatLate, hour + 2*beat},
		{hour + 3*beat, oneBeatLate, hour + 4*beat},
		{hour + 3*beat + tick, notLate, hour + 3*beat + tick},
		{2 * hour, unboundedLate, 0},
	} {
		if timer.set(0, step.at, step.allowed); timer.runtimeAt != step.want {
			t.Errorf("after %+v, the runtime's timer is set to %v", step, timer.runtimeAt)
		}
	}
	timer.set(0, tick, unboundedLate)
	select {
	case <-fired:
	case <-time.After(time.Minute):
		t.Error("the kernel's timer did not fire")
	}
}
