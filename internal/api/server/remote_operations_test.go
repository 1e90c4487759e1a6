package server

import (
	"io"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
)

const remoteRegistration = `{"name":"r","handlers":["remote","alert"],"ttl":"1h"}`

func TestRemoteOutputIsReadableWhileTheJobRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(remoteRegistration)
	f.expect(204, "", "alice", "PUT /v1/secrets/KEY", `{"value":"hunter22"}`)
	id := f.submit("alice", `{"handler":"remote","retries":1,"backoff":"1ms","secret":{"KEY":"KEY"}}`)
	j := w.next()
	const gap = "[the earlier output is available when the attempt ends]\n"
	for _, c := range []struct{ tail, want string }{
		{`"data":"` + strings.Repeat(".", 70_000) + `"`, gap + strings.Repeat(".", 64<<10)},
		{`"offset":9,"data":"unter22` + strings.Repeat(".", 60) + `"`, gap + "..."},
		{`"data":"1 hunter22 hunt"`, "1 *** "},
	} {
		f.expect(200, "", "worker", w.route("heartbeat"), `{"output":[{"id":"`+j.ID+`","stdout":{`+c.tail+`}}]}`)
		if got := f.send("alice", "GET /v1/tasks/"+id.Short()+"/output", "").text; got != c.want {
			t.Errorf("after %.40s, the output is %.100q, want %.100q", c.tail, got, c.want)
		}
	}

	followed, stdout := io.Pipe()
	go func() {
		_, err := f.server.queue.Follow(t.Context(), ops.Ref{ID: id}, submit.Follower{Stdout: stdout, Stderr: io.Discard})
		stdout.CloseWithError(err)
	}()
	must(io.ReadFull(followed, make([]byte, len("1 *** "))))
	w.report(j, `"outcome":"failed","stdout":"1 hunter22 hunter22 2 "`)
	w.report(w.next(), `"outcome":"done","stdout":"3"`)
	if rest := string(must(io.ReadAll(followed))); rest != "*** 2 3" {
		t.Errorf("the rest of the followed output is %q", rest)
	}
}

func TestRemoteCrashRunsTheFailureHandler(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(remoteRegistration)
	f.expect(400, "not both", "alice", "POST /v1/tasks", `{"handler":"remote","on-failure":"true","on-failure-handler":"alert"}`)
	f.submit("alice", `{"handler":"remote","run":[7],"at-most-once":true,"on-failure-handler":"alert"}`)
	j := w.next()
	f.expect(403, "another token", "admin", w.route("expire"), "")
	f.expect(204, "", "worker", w.route("expire"), "")
	w.ended(j, "lost")
	hook := f.register(remoteRegistration).next()
	if e := hook.Ended; hook.Handler != "alert" || e == nil || e.Handler != "remote" || string(e.Payload) != "[7]" {
		t.Errorf("the hook is %+v, after %+v", hook, e)
	}
}

func TestRemoteChildrenAndSubstitutes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(remoteRegistration)
	f.expect(400, "want an ID", "alice", "POST /v1/tasks", `{"handler":"remote","parent":"x","depth":1}`)
	f.submit("alice", `{"handler":"remote","parent":"task-0000000042.7","depth":17}`)
	if j := w.next(); j.Depth != 16 {
		t.Errorf("depth = %d, want 16", j.Depth)
	}
	f.register(`{"name":"other","handlers":["remote"],"ttl":"1h"}`)
	f.expect(200, `{"draining":false}`, "worker", w.route("heartbeat"), `{"draining":true,"lent":1}`)
	f.register(remoteRegistration)
	f.expect(200, `"substitute":true`, "worker", w.route("heartbeat"), `{"draining":true,"lent":1}`)
}

func TestLargeValuesOfHandlerArrays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(remoteRegistration)
	for _, size := range []int{70_000, 600_000} { // in the znode, and in the blob store
		large := `"` + strings.Repeat("x", size) + `"`
		values := `"values":[` + large + `,{"a": 1}]}`
		f.submit("alice", `{"handler":"remote",`+values)
		for _, want := range []string{large, `{"a":1}`} {
			j := w.next()
			if string(j.Payload) != want {
				t.Errorf("payload = %.40s, want %.40s", j.Payload, want)
			}
			w.report(j, `"outcome":"done"`)
		}
		native := f.run("alice", `{"handler":"echo",`+values)
		f.expect(200, `"result":"{\"a\":1}"`, "alice", "POST /v1/tasks/"+native.Short()+"/elements/results", `{"positions":[[1,1]]}`)
	}
}
