package web_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/web"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// An array created by "mw retry 42.failed" has values only for the selected elements, so a retry
// must not run the other elements.
func TestRetryRunsOnlySelectedElements(t *testing.T) {
	q, err := local.Open(local.Config{Dir: t.TempDir(), Workers: 1, Handlers: map[string]worker.Handler{
		"succeed": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
	}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
	done := make(chan error, 1)
	go func() { done <- q.Run(ctx) }()
	defer func() { stop(); <-done }()
	c, err := submit.Open(submit.Config{Coordinator: q.Coordinator()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	a, err := c.SubmitArray(ctx, task.Spec{Handler: "succeed", Array: &task.Array{Count: 5}}, submit.Elements{Chosen: []array.Range{{First: 1, Last: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Wait(ctx); err != nil {
		t.Fatal(err)
	}

	var key string
	page, err := web.New(web.Config{Coordinator: q.Coordinator(), Addr: "127.0.0.1:80", Tell: func(address string) { key = strings.TrimPrefix(address, "http://127.0.0.1:80") }})
	if err != nil {
		t.Fatal(err)
	}
	defer page.Close()
	cookies := serve(page, httptest.NewRequest(http.MethodGet, key, nil), nil).Cookies()
	for _, route := range []string{"/v1/tasks/retry", "/v1/tasks/resume"} { // A cookie must not be able to submit commands.
		body := `{"ids": ["` + string(a.ID()) + `"], "workflow": {"tasks": {"a": {"run": "true"}}}}`
		r := httptest.NewRequest(http.MethodPost, route, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		if text, _ := io.ReadAll(serve(page, r, cookies).Body); !strings.Contains(string(text), "a corrected workflow requires a token") {
			t.Errorf("%s responded to a corrected workflow with %s", route, text)
		}
	}
	r := httptest.NewRequest(http.MethodPost, "/v1/tasks/retry", strings.NewReader(`{"ids": ["`+string(a.ID())+`"]}`))
	r.Header.Set("Content-Type", "application/json")
	var reply api.Frame[api.TaskReport, api.None]
	if err := json.NewDecoder(serve(page, r, cookies).Body).Decode(&reply); err != nil || reply.Item == nil || reply.Item.Retry == nil {
		t.Fatalf("the retry got %+v, %v", reply, err)
	}
	if entries, err := c.AuditLog().Read(ctx, audit.Query{User: "web-ui"}); err != nil || len(entries) != 1 || entries[0].Action != "retry" {
		t.Errorf("the audit log has %+v (%v), want one retry by web-ui", entries, err)
	}
	again, err := c.Array(ctx, reply.Item.Retry.ID)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	progress, err := again.Progress(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if n := progress.Counts().Done; n != 2 {
		t.Errorf("got %d elements done, want the 2 selected elements", n)
	}
}
