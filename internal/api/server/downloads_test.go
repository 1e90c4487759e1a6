package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
)

func TestLongDownloadsHaveLengthsAndResume(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	one := f.run("alice", `{"run": "seq 9000 | tee file; seq 2000 > $MW_RESULT"}`).Short()
	array := f.run("alice", `{"run": "seq {} | tee file", "values": [9000]}`).Short()
	for _, path := range []string{
		one + "/output", one + "/result", one + "/files/file", one + "/archive", array + "/output?element=1", array + "/elements/csv",
		array + "/elements/files/file", array + "/elements/archive",
	} {
		line := "GET /v1/tasks/" + path
		whole := f.expect(200, "", "alice", line, "")
		rest := f.expect(206, "", "alice", line, "", "Range", "bytes=5-", "If-Range", whole.Header.Get("ETag"))
		if whole.ContentLength != int64(len(whole.text)) || whole.Header.Get("ETag") == "" || rest.text != whole.text[5:] {
			t.Errorf("%s: got %d bytes with %v, and a rest of %d bytes", path, len(whole.text), whole.Header, len(rest.text))
		}
		f.expect(200, whole.text, "alice", line, "", "Range", "bytes=5-", "If-Range", `"other"`)
	}
}

func TestResultOfFailedTaskIsSentOnlyOnRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.submit("alice", `{"run": "echo half > $MW_RESULT; exit 1"}`)
	must(f.client("alice").Wait(t.Context(), ops.Ref{ID: id}))
	f.expect(409, "ended as failed", "alice", "GET /v1/tasks/"+id.Short()+"/result", "")
	f.expect(200, "half", "alice", "GET /v1/tasks/"+id.Short()+"/result?partial=true", "")
	if got := must(f.client("alice").ResultValue(t.Context(), id)); string(got) != "half\n" {
		t.Errorf("the client has received %q", got)
	}
}

func TestLostOutputFailsBeforeTheBody(t *testing.T) {
	t.Parallel()
	f := newFixtureWithStore(t, "")
	line := "GET /v1/tasks/" + f.run("alice", `{"run": "seq 100000"}`).Short() + "/output"
	for _, file := range must(filepath.Glob(f.queue.workerDir + "/*/*.stdout")) {
		must(0, os.Remove(file))
	}
	for _, query := range []string{"", "?attempt=1", "?follow=true"} {
		f.expect(502, "partial_output", "alice", line+query, "")
	}
	f.expect(502, "partial_output", "alice", line, "", "Range", "bytes=0-9")
	f.expect(206, "100000\n", "alice", line, "", "Range", "bytes=-7") // The task's record has the tail.
}

// In HTTP/1.0, a closed connection means that the body is complete.
func TestInterruptedFollowResetsHTTP10(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.submit("alice", `{"run": "true", "hold": true}`)
	follow := func(url string) io.Reader {
		conn := must(net.Dial("tcp", strings.TrimPrefix(url, "http://")))
		t.Cleanup(func() { conn.Close() })
		must(fmt.Fprintf(conn, "GET /v1/tasks/%s/output?follow=true HTTP/1.0\r\nAuthorization: Bearer %s\r\n\r\n", id, f.tokens["alice"]))
		return must(http.ReadResponse(bufio.NewReader(conn), nil)).Body
	}
	_, other, stop := f.serve(Config{})
	interrupted, complete := follow(other), follow(f.url)
	stop()
	if _, err := io.ReadAll(interrupted); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the interrupted response ended with %v", err)
	}
	if r := f.send("alice", "POST /v1/tasks/"+id.Short()+"/release", ""); r.StatusCode >= 300 {
		t.Fatal(r.text)
	}
	if _, err := io.ReadAll(complete); err != nil {
		t.Errorf("the complete response ended with %v", err)
	}
}
