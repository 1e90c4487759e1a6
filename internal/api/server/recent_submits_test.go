package server

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestWaitAfterSubmit(t *testing.T) {
	t.Parallel()
	f, requests := newFixture(t), new(zktest.Tally)
	cfg := Config{Coordinator: f.queue.Coordinator(), Listener: must(net.Listen("tcp", "127.0.0.1:0"))}
	cfg.Coordinator.Dial = requests.Through(new(net.Dialer).DialContext)
	background(t, must(New(cfg)).Run)
	f.url = "http://" + cfg.Listener.Addr().String()
	submit := func(body, wait string) (waitBody string) {
		var out api.Submitted
		must(0, json.Unmarshal([]byte(f.send("alice", "POST /v1/tasks", body).text), &out))
		return fmt.Sprintf(`{"refs":[{"id":%q,"stamp":%q}],"wait":%q}`, out.ID, out.Tasks[0].Stamp, wait)
	}
	const route = "POST /v1/tasks/wait"
	body := submit(`{"handler":"echo","run":"private"}`, "2m")

	// Background requests can add to the counts, and a stall can split the response, so one cheap wait is enough.
	for try := 0; ; try++ {
		requests.Counts()
		r := f.expect(200, "private", "alice", route, body)
		counts := requests.Counts()
		if counts[wire.OpSync] == 0 && counts[wire.OpGetData] <= 2 && r.ContentLength > 0 {
			break
		}
		if try == 100 {
			t.Fatalf("requests: %v, length: %d; want only reads of the result, and one write", counts, r.ContentLength)
		}
	}
	for _, token := range []string{"bob", "viewer"} {
		if r := f.expect(200, `"done"`, token, route, body); strings.Contains(r.text, "private") {
			t.Errorf("%s received the result: %s", token, r.text)
		}
	}
	var batch api.Submitted
	must(0, json.Unmarshal([]byte(f.send("alice", "POST /v1/tasks", `[{"handler":"echo","run":"private"},{"handler":"echo","run":"private"}]`).text), &batch))
	for token, want := range map[string]int{"alice": 2, "admin": 2, "bob": 0, "viewer": 0} {
		r := f.expect(200, `"done"`, token, route, string(must(json.Marshal(api.WaitRequest{Refs: batch.Tasks}))))
		if got := strings.Count(r.text, "private"); got != want {
			t.Errorf("%s received %d results of a batch, want %d: %s", token, got, want, r.text)
		}
	}
	f.expect(200, "different task", "alice", route, body[:strings.Index(body, `"stamp"`)]+`"stamp":"k1"}]}`)
	f.expect(200, `"unfinished":["task-`, "alice", route, submit(`{"handler":"echo","hold":true}`, "10ms"))
}
