package conformance

import "context"

func init() {
	for _, mode := range []string{"plain", "keyed", "unique"} {
		addRows(row{
			name: "submit-task-" + mode, covers: []string{"Queue.Submit"}, observe: observeTasks, checkFirst: mode != "keyed",
			do: func(ctx context.Context, c *caller) error {
				spec := functionSpec("succeed")
				if mode != "plain" {
					spec.Key, spec.Unique = "key", mode == "unique"
				}
				_, err := c.queue.Submit(ctx, spec)
				return err
			},
		})
	}
}
