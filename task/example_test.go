package task_test

import (
	"fmt"

	"github.com/mwqueue/mw/task"
)

// This example encodes a spec and prints the paths of the task's other records.
func Example() {
	spec := task.Spec{Argv: []string{"wc", "-w", "README.md"}}
	if err := spec.Validate(); err != nil {
		fmt.Println(err)
	}
	fmt.Println(string(spec.Encode()))

	id, err := task.ParseID("42")
	fmt.Println(id, err)
	fmt.Println(task.AssignmentPath("w1-3f9a21c7", id))
	fmt.Println(task.AttemptPath(id, 1))
	fmt.Println(task.StatusPath(id))
	// Output:
	// {"argv":["wc","-w","README.md"]}
	// task-0000000042 <nil>
	// /assign/w1-3f9a21c7/task-0000000042
	// /tasks/task-0000000042/attempt-1
	// /tasks/task-0000000042/status
}

func ExampleParseSpec() {
	for _, data := range []string{
		`wc -w README.md`,
		`{"argv": ["wc", "-w", "README.md"], "timeout": 10}`,
		`{"control": "cancel", "task": "task-0000000042"}`,
	} {
		spec, err := task.ParseSpec([]byte(data))
		fmt.Printf("%q %q %q %v\n", spec.Shell, spec.Argv, spec.Control, err)
	}
	// Output:
	// "wc -w README.md" [] "" <nil>
	// "" ["wc" "-w" "README.md"] "" <nil>
	// "" [] "cancel" <nil>
}
