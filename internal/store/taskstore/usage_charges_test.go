package taskstore

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestAttemptsStayChargedToTheirQueue(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	data := task.Spec{Shell: "true"}.Encode()
	for i, move := range []struct {
		to       string
		attempts int
	}{{"a", 0}, {"unused", 2}, {"b", 2}, {"c", 3}} {
		var err error
		if data, err = (task.Edit{Queue: move.to}).Apply(data, now, move.attempts, task.Seq(i).TaskID()); err != nil {
			t.Fatal(err)
		}
	}
	spec, err := task.ParseSpec(data)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"a", "a", "b", "c"} {
		if got := UsageOfAttempt(&spec, i+1, &task.Attempt{Worker: "w", Started: now, Ended: now.Add(time.Second)})[0].Queue; got != want {
			t.Errorf("attempt %d is charged to %s, want %s", i+1, got, want)
		}
	}
}
