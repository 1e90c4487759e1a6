package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A cannedResponse is a transport that answers every request in the same way.
type cannedResponse struct {
	Status     int
	Type, Body string
}

func (c cannedResponse) RoundTrip(*http.Request) (*http.Response, error) { return c.response(), nil }

func (c cannedResponse) response() *http.Response {
	header := http.Header{"Content-Type": {c.Type}}
	return &http.Response{StatusCode: c.Status, Status: http.StatusText(c.Status), Header: header, Body: io.NopCloser(strings.NewReader(c.Body))}
}

type sender func(context.Context, *Client) error

func calling[In, Out any](route api.Call[In, Out]) sender {
	return func(ctx context.Context, c *Client) error {
		_, err := call(ctx, c, route, *new(In))
		return err
	}
}

func streaming[In, Item, End any](route api.Stream[In, Item, End]) sender {
	return func(ctx context.Context, c *Client) error {
		_, err := stream(ctx, c, route, fixed(*new(In)), func(Item) error { return nil })
		return err
	}
}

// The Python and TypeScript packages are tested with the same examples.
func TestOwnResponses(t *testing.T) {
	senders := map[string]sender{
		"POST /remote-workers/w/heartbeat":     calling(api.SendHeartbeat),
		"POST /remote-workers/w/fetch":         calling(api.FetchJobs),
		"POST /remote-workers/w/origin":        calling(api.PeekJournal),
		"GET /tasks/task--000000001":           calling(api.GetTask),
		"POST /tasks/task-0000000001/messages": calling(api.SendMessage),
		"PUT /limits/db":                       calling(api.SetLimit),
		"POST /tasks/wait":                     streaming(api.WaitTasks),
		"GET /tasks/all":                       streaming(api.AllTasks),
		"GET /tasks/task-0000000001/result": func(ctx context.Context, c *Client) error {
			return download(ctx, c, api.GetResult, api.ResultRequest{}, func(io.Reader) error { return nil })
		},
	}
	var examples []struct {
		cannedResponse
		Request string
		Own     bool
	}
	data, err := os.ReadFile("testdata/own_responses.json")
	if err = errors.Join(err, json.Unmarshal(data, &examples)); err != nil || len(examples) == 0 {
		t.Fatalf("read the examples: %v", err)
	}
	for _, e := range examples {
		c, _ := New(Config{URL: "http://proxy.invalid", Transport: e.cannedResponse})
		err := senders[e.Request](sharedIf(t.Context(), true), c) // A shared request is not repeated.
		_, isProblem := err.(*api.Problem)
		if isOwn := err == nil || isProblem; isOwn != e.Own || !isOwn && !errors.Is(err, errForeign) {
			t.Errorf("%+v: got the error %v", e, err)
		}
	}
}

func TestEmptyDocumentIsNoSuccessfulSubmit(t *testing.T) {
	c, _ := New(Config{URL: "http://proxy.invalid", Transport: cannedResponse{http.StatusOK, api.MediaJSON, "{}"}})
	work := task.Spec{Handler: "work"}
	if ref, err := c.Submit(t.Context(), task.Spec{Shell: "true"}); !errors.Is(err, errNoTasks) {
		t.Errorf("Submit = %+v, %v", ref, err)
	}
	array := task.Spec{Handler: "work", Array: &task.Array{Count: 2}}
	if s, err := c.SubmitArray(t.Context(), array, submit.Elements{}); !errors.Is(err, errNoTasks) {
		t.Errorf("SubmitArray = %+v, %v", s.Ref, err)
	}
	workflow := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: work}}}}
	if w, err := c.SubmitWorkflow(t.Context(), workflow); !errors.Is(err, errNoTasks) {
		t.Errorf("SubmitWorkflow = %+v, %v", w, err)
	}
}

func FuzzMatchesDocument(f *testing.F) {
	f.Add([]byte(`{"later":{"jobs":[1]},"stale":null}`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		got := success{requiredFields, []string{"stale"}}.matchesDocument(document)
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(document, &fields) // Any other value has no fields.
		if _, want := fields["stale"]; json.Valid(document) && got != want {
			t.Errorf("matchesDocument(%s) = %t, want %t", document, got, want)
		}
	})
}
