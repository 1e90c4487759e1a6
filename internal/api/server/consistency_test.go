package server

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/zkserver"
)

// A slowConn adds latency to a connection between two members, so that the followers lag.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	<-time.After(3 * time.Millisecond)
	return c.Conn.Write(b)
}

// startLaggingEnsemble starts three members, and returns the URL of one API server on each member, and a token.
func startLaggingEnsemble(t *testing.T) (urls []string, token string) {
	var peers []net.Listener
	var members []zkserver.Member
	for i := range 3 {
		peers = append(peers, must(net.Listen("tcp", "127.0.0.1:0")))
		members = append(members, zkserver.Member{Number: i + 1, Address: peers[i].Addr().String()})
	}
	var queues []testQueue
	for i, peer := range peers {
		cfg := zkserver.Config{Listen: "127.0.0.1:0", Dir: t.TempDir()}
		cfg.Ensemble.Number, cfg.Ensemble.Members, cfg.Ensemble.Listener = i+1, members, peer
		cfg.Ensemble.Dial = func(ctx context.Context, to zkserver.Member) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", to.Address)
			if err != nil {
				return nil, err
			}
			return slowConn{c}, nil
		}
		s := must(zkserver.Open(cfg))
		background(t, s.Run)
		queues = append(queues, testQueue{addr: s.Addr().String()})
	}
	var tokens auth.Store
	for _, q := range queues {
		f := &fixture{t: t, queue: q}
		s, url, _ := f.serve(Config{})
		urls, tokens = append(urls, url), s.tokens
	}
	f := &fixture{t: t}
	f.await("a leader", func() bool {
		token, _ = tokens.CreateToken(t.Context(), auth.Token{Name: rand.Text(), Owner: "alice", Role: auth.User})
		return token != ""
	})
	return urls, token
}

// A master responded with 404 for a task that another master had just accepted.
func TestEveryMasterFindsANewTask(t *testing.T) {
	t.Parallel()
	urls, token := startLaggingEnsemble(t)
	// send repeats a request while the ensemble has no leader.
	send := func(url, line, body string) (status int, text string) {
		method, path, _ := strings.Cut(line, " ")
		for {
			request := must(http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body)))
			request.Header.Set("Authorization", "Bearer "+token)
			r := must(http.DefaultClient.Do(request))
			data := must(io.ReadAll(r.Body))
			r.Body.Close()
			if r.StatusCode != http.StatusServiceUnavailable {
				return r.StatusCode, string(data)
			}
		}
	}
	for _, request := range []struct{ line, body, want string }{
		{"GET /v1/tasks/ID", "", "ID"},
		{"POST /v1/tasks/lookup", `{"ids": ["ID"]}`, "ID"},
		{"POST /v1/tasks", `{"run": "true", "after": "ID"}`, "task-"},
		{"POST /v1/specs", `{"specs": [{"shell": "true", "after": [{"task": "ID"}]}]}`, "task-"},
	} {
		for i, url := range urls { // One of the members is the leader, and the next member lags.
			var created struct{ ID string }
			_, text := send(url, "POST /v1/tasks", `{"run": "true"}`)
			if err := json.Unmarshal([]byte(text), &created); err != nil || created.ID == "" {
				t.Fatalf("submit: %s", text)
			}
			withID := strings.NewReplacer("ID", created.ID).Replace
			status, text := send(urls[(i+1)%len(urls)], withID(request.line), withID(request.body))
			if status/100 != 2 || !strings.Contains(text, withID(request.want)) {
				t.Errorf("%s after the submit of %s: %d %s", request.line, created.ID, status, text)
			}
		}
	}
}
