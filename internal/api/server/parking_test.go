package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// dial sends a request on a new connection, without reading the response.
func (f *fixture) dial(token, line, protocol, body string) net.Conn {
	conn := must(net.Dial("tcp", strings.TrimPrefix(f.url, "http://")))
	f.t.Cleanup(func() { conn.Close() })
	must(fmt.Fprintf(conn, "%s %s\r\nHost: mw\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s", line, protocol, f.tokens[token], len(body), body))
	return conn
}

func responseOn(conn net.Conn) string {
	r := must(http.ReadResponse(bufio.NewReader(conn), nil))
	return r.Status + " " + string(must(io.ReadAll(r.Body)))
}

func TestLongParkedWaits(t *testing.T) {
	t.Parallel()
	t.Run("watched", func(t *testing.T) { testParkedWaits(t, Config{parkAbove: -1}) })
	t.Run("polled", func(t *testing.T) { testParkedWaits(t, Config{parkAbove: -1, maxWatched: -1}) })
}

func testParkedWaits(t *testing.T, cfg Config) {
	t.Parallel()
	f := newFixture(t)
	s, url, stop := f.serve(cfg)
	f.url = url
	parked := func(n int) {
		t.Helper()
		f.await(fmt.Sprint(n, " parked requests"), func() bool { return len(s.parking.list()) == n })
	}
	check := func(conn net.Conn, parts ...string) string {
		t.Helper()
		text := responseOn(conn)
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("the response lacks %s: %s", part, text)
			}
		}
		return text
	}
	hold := func() (get, stream, id string) {
		id = f.submit("alice", `{"handler":"echo","run":"private","hold":true}`).Short()
		return "GET /v1/tasks/" + id + "?wait=5m", `{"refs":[{"id":"` + id + `"}]}`, id
	}
	const post = "POST /v1/tasks/wait"

	get, stream, id := hold()
	f.expect(200, `"state":"held"`, "alice", "GET /v1/tasks/"+id+"?wait=200ms", "")
	f.expect(200, `{"end":{"unfinished":["task-`, "alice", post, `{"ids":[`+id+`],"wait":0.2}`)
	f.expect(404, "no_task", "alice", "GET /v1/tasks/99?wait=1m", "")
	parked(0)
	var conns []net.Conn
	for _, protocol := range []string{"HTTP/1.1", "HTTP/1.0"} {
		conns = append(conns, f.dial("alice", get, protocol, ""), f.dial("alice", post, protocol, stream))
	}
	other, gone := f.dial("bob", post, "HTTP/1.1", stream), f.dial("alice", get, "HTTP/1.1", "")
	parked(6)
	gone.Close()
	f.await("the disconnect", func() bool { s.parking.sweep(); return len(s.parking.list()) == 5 })
	f.expect(204, "", "alice", "POST /v1/tasks/"+id+"/release", "")
	for i, conn := range conns {
		if text := check(conn, "200 OK", `"state":"done"`, "private"); i%2 == 1 && (!strings.Contains(text, "}\n\n") || strings.Count(text, `"stamp"`) != 1 || !strings.Contains(text, `{"end"`)) {
			t.Errorf("the stream lacks one stamp, a keep-alive line or its end: %s", text)
		}
	}
	if text := check(other, `"state":"done"`); strings.Contains(text, "private") {
		t.Errorf("another owner received the result: %s", text)
	}

	get, stream, id = hold()
	revoked, waited := f.dial("bob", get, "HTTP/1.1", ""), make(chan error, 1)
	go func() {
		_, err := f.client("bob").Wait(t.Context(), ops.Ref{ID: must(task.ParseID(id))})
		waited <- err
	}()
	stopped := []net.Conn{f.dial("alice", get, "HTTP/1.1", ""), f.dial("alice", post, "HTTP/1.1", stream)}
	parked(4)
	f.expect(204, "", "admin", "DELETE /v1/tokens/bob", "")
	check(revoked, "401", "revoked")
	if err := <-waited; !errors.Is(err, auth.ErrUnauthenticated) {
		t.Errorf("a stream ended with %v after its token was revoked", err)
	}
	stop()
	check(stopped[0], "503")
	check(stopped[1], `"status":503`)
	if s.active.Load() != 0 || s.requests.used != 0 || s.bodies.used != 0 || s.responses.used != 0 {
		t.Errorf("%d requests and parts of the budgets are still counted", s.active.Load())
	}
}
