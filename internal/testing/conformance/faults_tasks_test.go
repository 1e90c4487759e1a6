package conformance

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// functionSpec returns a task of the Go handler; see [cluster.startFunctionWorker] for the behaviors.
func functionSpec(behavior string) task.Spec {
	return task.Spec{Handler: function, Payload: []byte(strconv.Quote(behavior)), Queue: activeQueue}
}

// observeTasks lists the kind and the state of each task.
func observeTasks(ctx context.Context, c *caller) string {
	var lines []string
	for t, err := range c.direct.All(ctx, submit.Query{NoControl: true, Workflows: true}) {
		check(err)
		lines = append(lines, fmt.Sprint(kindOf(t.Spec), " ", t.Phase))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}

func kindOf(spec task.Spec) kind {
	switch {
	case spec.Workflow != nil:
		return workflow
	case spec.Array != nil:
		return array
	}
	return plain
}
