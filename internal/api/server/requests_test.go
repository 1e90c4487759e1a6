package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
)

func TestOpenAPIDocumentIsValid(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	document := must(openapi3.NewLoader().LoadFromData([]byte(f.expect(200, `"3.1.0"`, "", "GET "+api.OpenAPIPath, "").text)))
	_, err := api.OpenAPI(f.server.operations, "")
	if err = errors.Join(err, document.Validate(t.Context())); err != nil {
		t.Error(err)
	}
}

func TestSubmit(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const post, key = "POST /v1/tasks", "Idempotency-Key"
	f.expect(201, `"id":"task-0000000000"`, "alice", post, `{"handler":"echo","run":{"a":1}}`, key, "k")
	f.expect(200, `"id":"task-0000000000"`, "alice", post, "\ufeff"+`{"handler":"echo","run":{"a":1}}`+"\r\n", key, "k")
	f.expect(409, `"code":"key_used"`, "alice", post, `{"handler":"echo","run":2}`, key, "k")
	f.expect(201, `"id":"task-0000000001"`, "bob", post, `{"handler":"echo","run":2}`, key, "k")
	f.expect(200, `"owner":"alice"`, "alice", "GET /mw/v1/tasks/0?wait=1m", "")
	f.expect(200, `{"a":1}`, "alice", "GET /v1/tasks/0/result", "")

	batch := `[{"run":["echo",1.10]},{"run":"exit 3","retries":0,"timeout":"1d","mem":"1M","cpus":1}]`
	f.expect(201, `task-0000000003`, "alice", post, batch, key, "batch")
	f.expect(200, `task-0000000003`, "alice", post, batch, key, "batch")
	f.expect(409, `"code":"key_used"`, "alice", post, `[{"handler":"echo","run":{"a":1}},{"run":"true"}]`, key, "k")
	f.expect(409, `"code":"key_used"`, "alice", post, `{"run":"true"}`, key, "batch")
	f.expect(200, `"exit_code":3`, "alice", "POST /v1/tasks/wait", `{"ids":[2,"3"]}`)
	f.expect(200, "1.10\n", "alice", "GET /v1/tasks/2/output", "")

	held := f.submit("alice", `{"run":"true","hold":true}`)
	f.expect(200, `"state":"held"`, "alice", "GET /v1/tasks/"+held.Short()+"?wait=1ms", "")
	f.expect(200, fmt.Sprintf(`{"end":{"unfinished":[%q]}}`, held), "alice", "POST /v1/tasks/wait", `{"ids":[0,`+held.Short()+`],"wait":0}`)
	f.expect(200, `"next":"task-0000000003"`, "bob", "GET /v1/tasks?owner=alice&limit=2", "")
	for cursor, want := range map[string]int{"0": 0, "2": 2} {
		if r := f.expect(200, `"end"`, "bob", "GET /v1/tasks/all?cursor="+cursor, ""); strings.Count(r.text, `"item"`) != want {
			t.Errorf("the tasks before %s are %s", cursor, r.text)
		}
	}

	rows := f.run("alice", `{"run":"echo {b}-{a}","values":[{"a":1,"b":"x y"},{"a":2,"b":"$HOME"}]}`)
	f.expect(200, "$HOME-2\n", "alice", "GET /v1/tasks/"+rows.Short()+"/output?element=2", "")
	f.expect(200, `"total":2,"next":1`, "alice", "GET /v1/tasks/"+rows.Short()+"/elements?limit=1", "")
	f.expect(400, "job array", "alice", "GET /v1/tasks/"+rows.Short()+"/output", "")
	f.expect(400, "elements/results", "alice", "GET /v1/tasks/"+rows.Short()+"/result", "")
	must(f.client("alice").FollowElements(t.Context(), ops.Selection{Ref: ops.Ref{ID: rows}}, true, func(s ops.Selection) error {
		if name := s.ElementName(0); name != rows.Short()+".1" {
			t.Errorf("the first element is called %s", name)
		}
		return nil
	}))
	lists := f.run("alice", `{"run":["echo","{2}"],"values":[["a","b"]]}`)
	f.expect(200, "b\n", "alice", "GET /v1/tasks/"+lists.Short()+"/output?element=1", "")
	words := f.run("alice", `{"run":"echo","values":["word"]}`)
	f.expect(200, "word\n", "alice", "GET /v1/tasks/"+words.Short()+"/output?element=1", "")

	f.expect(200, "", "admin", "PATCH /v1/queues/tiny", `{"max_waiting":1,"paused":true}`)
	f.submit("alice", `{"run":"true","queue":"tiny"}`)
	if r := f.expect(429, `"code":"full"`, "alice", post, `{"run":"true","queue":"tiny"}`); r.Header.Get("Retry-After") == "" {
		t.Error("status 429 has no Retry-After")
	}
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, tt := range []struct {
		line, body string
		status     int
		part       string
	}{
		{"POST /v1/tasks", ``, 400, "0 tasks"},
		{"POST /v1/tasks", `{"run":"true","retrys":1}`, 400, `unknown field \"retrys\"`},
		{"POST /v1/tasks", `{"run":"true","retries":"many"}`, 400, "want a whole number"},
		{"POST /v1/tasks", `{"run":"true","mem":8}`, 400, "such as 512M"},
		{"POST /v1/tasks", `{"run":"true","timeout":"soon"}`, 400, "not a duration"},
		{"POST /v1/tasks", `{"run":"true"} {}`, 400, "more data"},
		{"POST /v1/tasks", `{"run":"\xff"}`, 400, "invalid body"},
		{"POST /v1/tasks", "{\"run\":\"\xff\"}", 400, "UTF-8"},
		{"POST /v1/tasks", `[{"run":"true"},{"run":7}]`, 400, "task 2 of the batch"},
		{"POST /v1/tasks", `{"run":"true","after":99}`, 404, "no_task"},
		{"POST /v1/tasks", `{"run":"true","array":"1-99999999999"}`, 400, "invalid"},
		{"POST /v1/tasks", `{"run":"` + strings.Repeat("x", 600<<10) + `"}`, 413, "too_large"},
		{"POST /v1/tasks", "[" + strings.Repeat("{},", 1<<20) + "{}]", 413, "too many values"},
		{"POST /v1/workflows", `{"tasks":{"a":{"run":"true","after":"a"}}}`, 400, "cycle"},
		{"POST /v1/workflows", `{"tasks":{"a":{"run":"true","if":"params.x == ''"}}}`, 400, "no parameter"},
		{"POST /v1/tasks", `{"script":"true","run":"true"}`, 400, "cannot be combined"},
		{"POST /v1/workflows", `{"tasks":{"a":{"run":"true","finally":true},"b":{"run":"true","after":"a"}}}`, 400, "needs finally too"},
		{"POST /v1/tasks", `{"run":"true","finally":true}`, 400, "steps of a workflow"},
		{"POST /v1/specs", `{"specs":[{"control":"cancel","task":"task-0000000000"}]}`, 400, "cannot be set"},
		{"POST /v1/specs", `{"specs":[{"shell":"true","on_failure":{"shell":"true","hook_of":"task-0000000000"}}]}`, 400, ""},
		{"GET /v1/tasks?state=faild", ``, 400, "unknown state"},
		{"GET /v1/tasks?stat=failed", ``, 400, "unknown query parameter"},
		{"GET /v1/tasks/..%2Ftokens", ``, 400, "parameter id"},
		{"GET /v1/tasks/7", ``, 404, "no_task"},
		{"GET /v1/tasks/7/output?follow=true", ``, 404, "no_task"},
		{"PUT /v1/tasks", ``, 405, "use GET or POST"},
		{"GET /v2/tasks", ``, 404, "no_route"},
	} {
		f.expect(tt.status, tt.part, "alice", tt.line, tt.body)
	}
	f.expect(200, `"total":0`, "alice", "GET /v1/tasks?requests=true", "")
}

// A body that is announced as too large is refused before it is sent.
func TestOversizedBodyIsRefusedImmediately(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	conn := must(net.Dial("tcp", strings.TrimPrefix(f.url, "http://")))
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/tasks HTTP/1.1\r\nHost: mw\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n", f.tokens["alice"], 10<<30)
	if r := must(http.ReadResponse(bufio.NewReader(conn), nil)); r.StatusCode != 413 {
		t.Errorf("status %d, want 413", r.StatusCode)
	}
}

func TestOutputAndFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	path := "/v1/tasks/" + f.run("alice", `{"run":"seq 100000; echo oops >&2; mkdir d; printf '<html>abc' > 'd/a b.html'"}`).Short()
	if r := f.expect(200, "\n100000\n", "alice", "GET "+path+"/output", ""); len(r.text) != 588895 {
		t.Errorf("got %d bytes of output", len(r.text))
	}
	f.expect(200, "oops\n", "alice", "GET "+path+"/output?stream=stderr&follow=true", "")
	for header, want := range map[string]string{"bytes=2-5": "2\n3\n", "bytes=-7": "100000\n", "bytes=588891-": "000\n"} {
		if r := f.expect(206, "", "alice", "GET "+path+"/output", "", "Range", header); r.text != want {
			t.Errorf("%s: got %.40q, want %q", header, r.text, want)
		}
	}
	f.expect(416, "588895 bytes", "alice", "GET "+path+"/output", "", "Range", "bytes=588895-")
	r := f.expect(200, "<html>abc", "alice", "GET "+path+"/files/d/a%20b.html", "")
	if h := r.Header; h.Get("Content-Type") != api.MediaBytes || !strings.HasPrefix(h.Get("Content-Disposition"), "attachment") {
		t.Errorf("a browser could run the file: %v", h)
	}
	f.expect(206, "abc", "alice", "GET "+path+"/files/d/a%20b.html", "", "Range", "bytes=6-")
	f.expect(404, "no_file", "alice", "GET "+path+"/files/d", "")
}

func TestRevocationEndsOpenRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	events := f.open("alice", "GET /v1/events", "")
	defer events.Body.Close()
	f.expect(204, "", "admin", "DELETE /v1/tokens/alice", "")
	if text := must(io.ReadAll(events.Body)); !strings.Contains(string(text), "has been revoked") {
		t.Errorf("the stream ended with %s", text)
	}
	f.expect(401, "revoked", "alice", "GET /v1/whoami", "")

	f.tokens["brief"] = must(f.server.tokens.CreateToken(t.Context(), auth.Token{Name: "brief", Role: auth.User, Expires: time.Now().Add(time.Second)}))
	_, err := f.client("brief").Wait(t.Context(), ops.Ref{ID: f.submit("bob", `{"run":"true","hold":true}`)})
	if !errors.Is(err, auth.ErrUnauthenticated) || !strings.Contains(err.Error(), "expired") {
		t.Errorf("Wait with an expiring token: %v", err)
	}
}

func TestOverloadIsRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, f.url, _ = f.serve(Config{MaxRequests: 1})
	defer f.open("alice", "GET /v1/events", "").Body.Close()
	if r := f.expect(503, "overloaded", "alice", "GET /v1/whoami", ""); r.Header.Get("Retry-After") == "" {
		t.Error("status 503 has no Retry-After")
	}
}

func TestStampOfAnotherTaskIsGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	c := f.client("alice")
	refs := must(c.SubmitMany(t.Context(), echoes(2)))
	must(c.Wait(t.Context(), refs[0]))
	if _, err := c.Wait(t.Context(), ops.Ref{ID: refs[0].ID, Stamp: refs[1].Stamp}); !errors.Is(err, submit.ErrGone) {
		t.Errorf("Wait = %v, want ErrGone", err)
	}
}

// FuzzRequest sends arbitrary requests to every route that cannot block. None may cause a server error.
func FuzzRequest(f *testing.F) {
	x := newFixture(f)
	// No task may run, because its command would be arbitrary too.
	x.expect(200, "", "admin", "PUT /v1/workers/"+awaitWorker(x)+"/drain", `{"draining":true}`)
	x.submit("alice", `{"handler":"missing","array":"1-3"}`)
	for i, op := range x.server.operations {
		f.Add(uint(i), "0", "limit=1", strings.ReplaceAll(samples[op.Name].body, "ID", "task-0000000000"))
		f.Add(uint(i), "%00", "a=%zz", `{"ids":[null],"positions":[[5,1]],"tasks":{"":null}}`)
	}
	f.Fuzz(func(t *testing.T, route uint, segment, query, body string) {
		op := x.server.operations[route%uint(len(x.server.operations))]
		path := strings.NewReplacer("{id}", segment, "{name}", segment, "{path...}", segment, "{request}", segment).Replace(op.Path)
		r, err := http.NewRequestWithContext(t.Context(), op.Method, "http://mw"+path+"?"+query, strings.NewReader(body))
		if err != nil || op.Item != nil || op.Media == api.MediaEvents || strings.Contains(query, "wait") || strings.Contains(query, "follow") {
			return
		}
		r.Header.Set("Authorization", "Bearer "+x.tokens["alice"])
		w := httptest.NewRecorder()
		if x.server.ServeHTTP(w, r); w.Code >= 500 {
			t.Errorf("%s %s: %d %s", r.Method, r.URL, w.Code, w.Body)
		}
	})
}

func awaitWorker(f *fixture) string {
	f.await("the worker to register", func() bool { return strings.Contains(f.send("admin", "GET /v1/workers", "").text, `"w1"`) })
	return "w1"
}
