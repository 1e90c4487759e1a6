package api

import (
	"net/http"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These routes create tasks. The routes under /v1/specs take tasks in their stored form. The CLI
// uses them, because it has already parsed its flags.
var (
	SubmitTasks = Call[Submission[TaskOrBatch], Submitted]{
		Name: "submitTasks", Method: "POST", Path: "/v1/tasks", Role: auth.User, Status: http.StatusCreated, MaxBody: MaxArrayBody,
		Summary: "Submit one task, or a list of independent tasks",
	}
	SubmitSpecs = Call[SpecSubmission[Specs], Submitted]{
		Name: "submitSpecs", Method: "POST", Path: "/v1/specs", Role: auth.User, Status: http.StatusCreated, MaxBody: MaxArrayBody, Audience: ForCLI,
		Summary: "Submit independent tasks in their stored form",
	}
	SubmitArraySpec = Call[SpecSubmission[ArraySpec], Selection]{
		Name: "submitArraySpec", Method: "POST", Path: "/v1/specs/array", Role: auth.User, Status: http.StatusCreated, MaxBody: MaxArrayBody, Audience: ForCLI,
		Summary: "Submit a job array in its stored form",
	}
	ResolveDependencies = Call[Body[Dependencies], ResolvedDependencies]{
		Name: "resolveDependencies", Method: "POST", Path: "/v1/specs/dependencies", Role: auth.User, MaxBody: MaxBatchBody, Audience: ForCLI,
		Summary: "Convert names and idempotency keys to the dependencies of a stored spec",
	}
	FindKey = Call[KeyQuery, ops.Ref]{
		Name: "findKey", Method: "GET", Path: "/v1/keys", Role: auth.User,
		Summary: "Find the task that holds one of the caller's idempotency keys",
	}
)

// A Submission is a request that creates tasks.
type Submission[T any] struct {
	Key  string `header:"Idempotency-Key" doc:"Makes the request safe to repeat, on any master. It becomes the key of the first task. Further tasks get KEY/INDEX. A task's own key overrides it. If that key expires, as with unique, the response is kept for 24 hours instead."`
	Body T
}

// A SpecSubmission is a [Submission] of tasks in their stored form. Join is a header, because masters of release 1.6.0
// reject an unknown parameter, even if no other task holds the key.
type SpecSubmission[T any] struct {
	Submission[T]
	Join bool `header:"Mw-Join" doc:"Accept the unfinished holder of a unique key, even if it differs."`
}

// Submitted identifies the tasks of a submission.
type Submitted struct {
	ID    task.ID   `json:"id,omitempty" doc:"The task's ID, if the request had exactly one task."`
	Tasks []ops.Ref `json:"tasks" doc:"All tasks, in the order of the request."`
}

// Specs lists tasks in their stored form.
type Specs struct {
	Specs []task.Spec `json:"specs"` // The tasks in their stored form.
}

// An ArraySpec is a task in its stored form, with the elements that it has if it is a job array.
type ArraySpec struct {
	Spec   task.Spec `json:"spec"` // The task in its stored form.
	Values [][]byte  `json:"values,omitempty" doc:"The compressed blocks of element values."`
	Chosen Positions `json:"chosen,omitempty" doc:"The elements to run. Default: all."`
}

// NewArraySpec converts a task to its JSON form.
func NewArraySpec(spec task.Spec, e submit.Elements) ArraySpec {
	return ArraySpec{spec, e.Values, NewPositions(e.Chosen)}
}

// Elements returns the array's elements.
func (a ArraySpec) Elements() (submit.Elements, error) {
	count := 0
	if a.Spec.Array != nil {
		count = a.Spec.Array.Count
	}
	return submit.Elements{Values: a.Values, Chosen: a.Chosen.Ranges()}, a.Chosen.Check(count)
}

// Dependencies lists the tasks that a new task must wait for.
type Dependencies struct {
	Dependencies []ops.Dependency `json:"dependencies"` // The tasks that the new task must wait for.
}

// ResolvedDependencies holds the value for the "after" field of a stored spec.
type ResolvedDependencies struct {
	After []task.After `json:"after"` // The value for the field "after" of a stored spec.
}

// A KeyQuery names an idempotency key.
type KeyQuery struct {
	Key string `query:"key" doc:"The idempotency key."`
}
