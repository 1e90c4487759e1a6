package server

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/streams"
	"github.com/mwqueue/mw/task"
)

// emit appends the number n to a task's stream. The numbers must grow.
func (f *fixture) emit(id task.ID, n int) {
	f.t.Helper()
	part := stream.Part{Attempt: 1, Items: []stream.Emission{{Value: json.RawMessage(strconv.Itoa(n))}}}
	write := streams.Write{Task: id, Assignment: task.Path(id), Part: part}
	session := must(f.server.queue.Session(f.t.Context()))
	if err := streams.Append(f.t.Context(), session, stream.Request{Sender: "test", Sequence: int64(n)}, []streams.Write{write}); err != nil {
		f.t.Fatal(err)
	}
}

// An eventReader reads the server-sent events of one response.
type eventReader struct {
	t     *testing.T
	lines *bufio.Scanner
}

// expect checks that the next line with data or an event name contains the text.
func (r eventReader) expect(text string) {
	r.t.Helper()
	for r.lines.Scan() {
		if line := r.lines.Text(); strings.HasPrefix(line, "data:") || strings.HasPrefix(line, "event:") {
			if !strings.Contains(line, text) {
				r.t.Fatalf("got %s, want %s", line, text)
			}
			return
		}
	}
	r.t.Fatalf("the stream ended before %s: %v", text, r.lines.Err())
}

func TestLongParkedStreams(t *testing.T) {
	t.Parallel()
	t.Run("watched", func(t *testing.T) { testParkedStreams(t, Config{parkAbove: -1}) })
	t.Run("polled", func(t *testing.T) { testParkedStreams(t, Config{parkAbove: -1, maxWatched: -1}) })
}

func testParkedStreams(t *testing.T, cfg Config) {
	t.Parallel()
	f := newFixture(t)
	s, url, stop := f.serve(cfg)
	f.url = url
	parked := func(n int) {
		t.Helper()
		f.await(fmt.Sprint(n, " parked requests"), func() bool { return len(s.parking.list()) == n })
	}
	idle := func() {
		t.Helper()
		f.await("idle readers", func() bool {
			s.parking.mu.Lock()
			defer s.parking.mu.Unlock()
			return s.parking.polling || s.parking.watched == len(s.parking.writers)
		})
	}
	open := func(token string, id task.ID, protocol string) eventReader {
		conn := f.dial(token, "GET /v1/tasks/"+id.Short()+"/stream", protocol, "")
		return eventReader{t, bufio.NewScanner(must(http.ReadResponse(bufio.NewReader(conn), nil)).Body)}
	}
	hold := func(token string) task.ID { return f.submit(token, `{"handler":"echo","run":"","hold":true}`) }

	id := hold("alice")
	readers := []eventReader{open("alice", id, "HTTP/1.1")}
	parked(1)
	for n := 1; n <= 3; n++ {
		idle()
		s.parking.sweep() // Its keep-alive line must not disturb the events.
		f.emit(id, n)
		if n == 1 { // This reader starts with a stored item.
			readers = append(readers, open("alice", id, "HTTP/1.0"))
			parked(2)
		}
		for _, r := range readers {
			r.expect(fmt.Sprintf(`"value":%d`, n))
		}
	}
	f.emit(id, 4)
	f.expect(204, "", "alice", "POST /v1/tasks/"+id.Short()+"/release", "")
	for _, r := range readers {
		r.expect(`"value":4`)
		r.expect("event: end")
	}
	parked(0)

	silent, ofBob, stopped := hold("alice"), hold("bob"), hold("alice")
	ended, interrupted, revoked := open("alice", silent, "HTTP/1.1"), open("alice", stopped, "HTTP/1.1"), make(chan error, 1)
	go func() {
		revoked <- f.client("bob").Stream(t.Context(), ofBob, "", func(stream.Item) error { return nil })
	}()
	parked(3)
	f.expect(204, "", "alice", "POST /v1/tasks/"+silent.Short()+"/release", "")
	ended.expect("event: end")
	f.expect(204, "", "admin", "DELETE /v1/tokens/bob", "")
	if err := <-revoked; !errors.Is(err, auth.ErrUnauthenticated) {
		t.Errorf("a stream ended with %v after its token was revoked", err)
	}
	stop()
	interrupted.expect("event: problem")
	interrupted.expect(`"status":503`)
	if s.active.Load() != 0 || s.requests.used != 0 {
		t.Errorf("%d requests are still counted", s.active.Load())
	}
}
