package taskmetrics

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestNamesWithIDsDoNotDisplaceHandlers(t *testing.T) {
	var c Counters
	for i := range metrics.MaxNames {
		name := fmt.Sprint("order ", i)
		if got := c.Labels(Key{"default", name, "charge"}).Name; got != name {
			t.Errorf("%q is listed as %q", name, got)
		}
	}
	want := map[Key]metrics.Pair{
		{"default", "order 0", "charge"}:  {Queue: "default", Name: "order 0"},
		{"default", "order 99", "charge"}: {Queue: "default", Name: "charge"},
		{"default", "command 99", ""}:     {Queue: "default", Name: metrics.Other},
		{"night", "command 99", ""}:       {Queue: "night", Name: metrics.Other},
		{"night", "", ""}:                 {Queue: "night"},
	}
	for i := range 200 {
		handler := fmt.Sprint("shop.handler", i)
		want[Key{"default", "", handler}] = metrics.Pair{Queue: "default", Name: handler}
	}
	for k, labels := range want {
		if got := c.Labels(k); got != labels {
			t.Errorf("%+v is listed as %+v, want %+v", k, got, labels)
		}
	}
}

func TestKeyOf(t *testing.T) {
	for _, tt := range []struct {
		spec task.Spec
		want Key
	}{
		{task.Spec{Name: "charge", Handler: "charge"}, Key{"default", "", "charge"}},
		{task.Spec{Name: strings.Repeat("€", 100)}, Key{"default", strings.Repeat("€", 85), ""}},
	} {
		if got := KeyOf(&tt.spec); got != tt.want {
			t.Errorf("KeyOf(%+v) = %+v, want %+v", tt.spec, got, tt.want)
		}
	}
}

func TestSeriesAreBoundedAndLoseNoCount(t *testing.T) {
	const tasks = 10_000
	var c Counters
	for i := range tasks {
		queue, id := fmt.Sprint("q", i%(2*maxQueues)), fmt.Sprint(i)
		for _, k := range []Key{{queue, "name" + id, ""}, {queue, "", "handler" + id}, {queue, "", ""}} {
			c.CountEnded(k, task.StatusDone, 1)
		}
	}
	all, sum := c.snapshot(), 0
	for _, s := range all {
		sum += s.ended[task.StatusDone]
	}
	if limit := metrics.MaxNames + maxHandlers + 2*maxQueues + 1; len(all) != limit || sum != 3*tasks {
		t.Errorf("%d series count %d tasks, want %d and %d", len(all), sum, limit, 3*tasks)
	}
}

func TestHooksShareOneSeries(t *testing.T) {
	data := task.Spec{OnFailure: &task.Spec{Shell: "mail"}}.Hook(task.Seq(7).TaskID(), task.StatusFailed, 1, task.Attempt{})
	hook, _ := task.ParseSpec(data)
	if got := KeyOf(&hook).Name; got != "on-failure" {
		t.Errorf("the hook is listed as %q, want on-failure", got)
	}
}

func TestWarningsAreCountedPerAttempt(t *testing.T) {
	var c Counters
	warned := &task.Attempt{Warning: "the result may be incomplete"}
	c.CountAttempt(Key{}, &task.Attempt{}, task.StatusDone)
	c.CountAttempt(Key{}, warned, task.StatusDone)
	c.CountAttempt(Key{}, warned, "")
	c.CountElementAttempt(Key{}, warned, task.StatusDone)
	if got := c.snapshot()[0].warned; got != 3 {
		t.Errorf("counted %d warnings, want 3", got)
	}
}

func TestElementsAreCountedByTheirAttemptOrByTheirArray(t *testing.T) {
	var c Counters
	want := map[task.Status]int{task.StatusDone: 1, task.StatusFailed: 1, task.StatusLost: 1, task.StatusDead: 1, task.StatusExpired: 1}
	for status := range want {
		c.CountElementAttempt(Key{}, &task.Attempt{}, status)
	}
	c.CountArrayEnd(Key{}, array.Counts{Done: 1, Failed: 1, Lost: 1, Dead: 1, Expired: 1})
	if got := c.snapshot()[0].ended; !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	var c Counters
	spec, record := &task.Spec{Handler: "h"}, &task.Attempt{}
	if n := testing.AllocsPerRun(100, func() { c.CountAttempt(KeyOf(spec), record, task.StatusDone) }); n > 0 {
		t.Errorf("%v allocations per attempt, want 0", n)
	}
}
