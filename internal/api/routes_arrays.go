package api

import (
	"net/http"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// These routes read and change the elements of a job array. Most use POST, because a selection can
// be too long for a URL. An empty body selects all elements.
var (
	ListElements = Call[ElementPageQuery, ElementPage]{
		Name: "listElements", Method: "GET", Path: "/v1/tasks/{id}/elements", Role: auth.Viewer,
		Summary: "List one page of an array's elements",
	}
	CountElements = Call[RefQuery, array.Counts]{
		Name: "countElements", Method: "GET", Path: "/v1/tasks/{id}/elements/counts", Role: auth.Viewer,
		Summary: "Count an array's elements by state",
	}
	GetElementFailures = Call[TaskPath, ElementFailures]{
		Name: "getElementFailures", Method: "GET", Path: "/v1/tasks/{id}/elements/failures", Role: auth.User, Own: true, Viewable: true,
		Summary: "Group an array's failed elements by cause",
	}
	GetElementValues = Call[ValuesQuery, ElementValues]{
		Name: "getElementValues", Method: "GET", Path: "/v1/tasks/{id}/elements/values", Role: auth.User, Own: true, Viewable: true, Audience: ForCLI,
		Summary: "Get the values of consecutive elements as text",
	}
	SelectElements = Call[ElementQuery, Selection]{
		Name: "selectElements", Method: "POST", Path: "/v1/tasks/{id}/elements/select", Role: auth.Viewer, MaxBody: MaxBatchBody, Audience: ForCLI,
		Summary: "Find the positions of elements by number or state",
	}
	LookupElements = Call[ElementReadQuery, ops.ElementList]{
		Name: "lookupElements", Method: "POST", Path: "/v1/tasks/{id}/elements/lookup", Role: auth.Viewer,
		Summary: "Get up to 10,000 elements",
	}
	ReadElementResults = Stream[ElementReadQuery, ops.ElementResult, None]{
		Name: "readElementResults", Method: "POST", Path: "/v1/tasks/{id}/elements/results", Role: auth.User, Own: true, Viewable: true, MaxBody: MaxBatchBody,
		Summary: "Stream the states and results of elements, in order",
	}
	ReadElementOutputs = Stream[ElementReadQuery, ElementLogEntry, MissingOutputs]{
		Name: "readElementOutputs", Method: "POST", Path: "/v1/tasks/{id}/elements/outputs", Role: auth.User, Own: true, Viewable: true, MaxBody: MaxBatchBody,
		Summary: "Stream the output of elements, in order",
	}
	ReadLiveOutput = Stream[LiveQuery, LivePiece, LiveEnd]{
		Name: "readLiveOutput", Method: "GET", Path: "/v1/tasks/{id}/elements/live", Role: auth.User, Own: true, Viewable: true, Audience: ForCLI,
		Summary: "Stream the output of a running element",
	}
	FollowElements = Stream[FollowQuery, FinishedElements, Outcome]{
		Name: "followElements", Method: "GET", Path: "/v1/tasks/{id}/elements/follow", Role: auth.Viewer,
		Summary: "Stream the positions of elements as they finish, and then the array's outcome",
	}
	WaitElements = Stream[ElementReadQuery, Spans, None]{
		Name: "waitElements", Method: "POST", Path: "/v1/tasks/{id}/elements/wait", Role: auth.Viewer, MaxBody: MaxBatchBody,
		Summary: "Wait for elements, and stream their final states",
	}
	CancelElements = Stream[ElementQuery, ElementReport, None]{
		Name: "cancelElements", Method: "POST", Path: "/v1/tasks/{id}/elements/cancel", Role: auth.User, Own: true, Once: true, MaxBody: MaxBatchBody,
		Summary: "Cancel elements, and stream one report per range",
	}
	GetElementFile = Download[ElementFileQuery]{
		Name: "getElementFile", Method: "GET", Path: "/v1/tasks/{id}/elements/files/{path...}", Role: auth.User, Own: true, Media: MediaBytes,
		Summary: "Download one file of an element",
	}
	GetElementArchive = Download[ElementArchiveQuery]{
		Name: "getElementArchive", Method: "GET", Path: "/v1/tasks/{id}/elements/archive", Role: auth.User, Own: true, Media: MediaTar,
		Summary: "Download the files of elements as a tar archive",
	}
	RetryElements = Call[ElementQuery, ops.Ref]{
		Name: "retryElements", Method: "POST", Path: "/v1/tasks/{id}/elements/retry", Role: auth.User, Own: true, Once: true, Receipt: true, Status: http.StatusCreated, MaxBody: MaxBatchBody,
		Summary: "Submit finished elements again, as a new array",
	}
)

// An ElementQuery selects elements of the array in the path.
type ElementQuery struct {
	RefQuery
	Body ElementFilter
}

// An ElementReadQuery selects elements from one run of an array, or from all of its runs.
type ElementReadQuery struct {
	RefQuery
	WithRetries
	Body ElementFilter
}

// An ElementFilter selects elements by one of its first two fields.
type ElementFilter struct {
	Select    List       `json:"select,omitempty" doc:"Element numbers, ranges such as 10-20, or states such as failed."`
	Positions *Positions `json:"positions,omitempty"` // Ranges of zero-based positions, each as [first, last].
	ByState   bool       `json:"by_state,omitempty" doc:"The positions come from a selection by state."`

	Changes []retries.Changes `json:"changes,omitempty" doc:"New settings, only for a retry."`

	Current  bool                `json:"current,omitempty" doc:"Only for a retry: use the present definition of the array's schedule."`
	Original bool                `json:"original,omitempty" doc:"Only for a retry: use the original definition, although the schedule has changed."`
	Reuse    bool                `json:"reuse,omitempty" doc:"Only for a retry: run the elements, although a cleanup may have removed the work of earlier steps."`
	Local    retries.LocalInputs `json:"local,omitzero" doc:"Only for a retry by the mw command, which compares its local files with their uploads."`

	ConfirmWithin Duration `json:"confirm_within,omitempty" doc:"Only for a cancellation: the longest time to wait after the requests are stored. Default: no limit."`
}

// A Selection is a set of elements of one array.
type Selection struct {
	ops.Ref
	Shape     task.Array `json:"shape"`              // The array's size and numbering.
	Positions Positions  `json:"positions"`          // Ranges of zero-based positions, each as [first, last].
	ByState   bool       `json:"by_state,omitempty"` // The elements were selected only by state.
}

// NewSelection converts a selection to its JSON form.
func NewSelection(s ops.Selection) Selection {
	return Selection{s.Ref, s.Shape, NewPositions(s.Ranges), s.ByState}
}

// Selection is the inverse of [NewSelection].
func (s Selection) Selection() ops.Selection {
	return ops.Selection{Ref: s.Ref, Shape: s.Shape, Ranges: s.Positions.Ranges(), ByState: s.ByState}
}

// An ElementPageQuery selects a page of elements.
type ElementPageQuery struct {
	RefQuery
	WithRetries
	Select []string `query:"select" doc:"Element numbers, ranges such as 10-20, or states such as failed. Default: all."`
	Value  string   `query:"value" doc:"A text that the element's value must contain, ignoring case. Only for the array's owner."`
	Limit  int      `query:"limit" doc:"The size of a page, up to 10,000. Default: 100."`
	Cursor int      `query:"cursor" doc:"The field next of the previous page."`
}

// An ElementDownload selects the elements whose files are downloaded.
type ElementDownload struct {
	RefQuery
	WithRetries
	Conditions
	Select []string `query:"select" doc:"Element numbers, ranges such as 10-20, or states such as failed. Default: all."`
}

// An ElementFileQuery selects one file of the selected elements.
type ElementFileQuery struct {
	ElementDownload
	Path string `path:"path" doc:"The file's path in the scratch directory. It may contain slashes."`
}

// An ElementArchiveQuery selects the layout of an archive.
type ElementArchiveQuery struct {
	ElementDownload
	PerElement bool `query:"per_element" doc:"Put each element's files in a directory that is named after its number."`
	Partial    bool `query:"partial" doc:"Download the available files, even if some are missing."`
}

// An ElementPage is one page of elements.
type ElementPage struct {
	ops.ElementList
	Total int `json:"total" doc:"The number of elements that match."`
	Next  int `json:"next,omitempty" doc:"The cursor of the next page. It is absent on the last page."`
}

// ElementFailures groups the failed elements of an array.
type ElementFailures struct {
	ops.Failures
	Incomplete *Problem `json:"incomplete,omitempty" doc:"Set if a worker could not be queried."`
}

// A ValuesQuery selects up to [MaxValues] consecutive elements.
type ValuesQuery struct {
	RefQuery
	From int `query:"from" doc:"The position of the first element, starting at 0."`
}

// MaxValues is the maximum number of values in one response.
const MaxValues = 256

// ElementValues holds the texts that replace {} in the commands of consecutive elements.
type ElementValues struct {
	Values []task.Tail `json:"values"` // The text that replaces {} in each element's command.
}

// An ElementLogEntry is the start of an element's output, or a piece of that output. An element's
// stdout comes before its stderr.
type ElementLogEntry struct {
	Element *ops.ElementOutput `json:"element,omitempty"` // The output that follows belongs to this element.
	Stream  submit.Stream      `json:"stream,omitempty"`  // The stream that the data belongs to.
	Data    []byte             `json:"data,omitempty"`    // The next piece of output.
}

// MissingOutputs lists the elements that ran, but whose output no worker provided.
type MissingOutputs struct {
	Missing Positions `json:"missing"` // The positions of the elements whose output no worker provided.
	Cause   *Problem  `json:"cause,omitempty" doc:"Set if a worker could not be queried."`
}

// A LiveQuery selects one stream of an element's running attempt.
type LiveQuery struct {
	RefQuery
	Position int           `query:"position" doc:"The position of the element, starting at 0."`
	Worker   string        `query:"worker" doc:"The worker instance that runs the element."`
	Attempt  int           `query:"attempt" doc:"The attempt number in the element's progress."`
	Stream   submit.Stream `query:"stream" doc:"Either stdout or stderr. Default: stdout."`
	From     int           `query:"from" doc:"The offset of the first byte."`
	Follow   bool          `query:"follow" doc:"Continue until the attempt ends."`
}

// A LivePiece is a piece of a running element's output.
type LivePiece struct {
	Offset int64  `json:"offset" doc:"The offset of the data in the stream. A gap means that the worker has discarded output."`
	Data   []byte `json:"data" doc:"The next piece of output."`
}

// A LiveEnd ends the output of a running element.
type LiveEnd struct {
	Found bool `json:"found" doc:"False if the worker does not serve the attempt."`
}

// A FollowQuery selects the order in which finished elements are reported.
type FollowQuery struct {
	RefQuery
	Ordered bool `query:"ordered" doc:"Report an element only after all earlier elements have finished."`
}

// FinishedElements lists elements that have finished.
type FinishedElements struct {
	Positions Positions `json:"positions"` // Ranges of zero-based positions, each as [first, last].
}

// Spans lists finished elements with their states.
type Spans struct {
	Spans []Span `json:"spans"` // Ranges of finished elements.
}

// A Span is a range of positions with the same final state.
type Span struct {
	First int         `json:"first"` // The zero-based position of the first element.
	Last  int         `json:"last"`  // The position of the last element, inclusive.
	State task.Status `json:"state"` // The final state of these elements.
}

// An ElementReport is the result of an operation for one range of elements.
type ElementReport struct {
	ID    string   `json:"id" doc:"A text such as 42.7 or 42.10-20."`
	Error *Problem `json:"error,omitempty"` // Set if the operation failed for these elements.
}
