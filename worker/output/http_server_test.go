package output

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestClientThatDoesNotReadIsDropped(t *testing.T) {
	ended := make(chan error, 1)
	server := httptest.NewServer(dropSlow(100*time.Millisecond, http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		_, err := io.Copy(rw, endless{})
		ended <- err
	})))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the endless response ended without an error")
		}
	case <-time.After(10 * time.Second):
		t.Error("the client was not dropped")
	}
}

// A client that waits for more output is not dropped as slow.
func TestFollowerMayWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 30 * time.Second
		l := zktest.NewListener()
		server := &http.Server{
			WriteTimeout: timeout,
			Handler: dropSlow(timeout, http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
				flush := http.NewResponseController(rw)
				for range 2 {
					_, _ = io.WriteString(rw, "line\n")
					_ = flush.Flush()
					time.Sleep(3 * timeout)
				}
			})),
		}
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(l) })
		defer serving.Wait()
		defer server.Close()
		client := &http.Client{Transport: &http.Transport{DialContext: l.Dial, DisableKeepAlives: true}}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if b, err := io.ReadAll(resp.Body); string(b) != "line\nline\n" || err != nil {
			t.Errorf("got %q, %v", b, err)
		}
	})
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }

// Discarded output must not be served as zeros.
func TestOutputThatLostItsBeginning(t *testing.T) {
	s := testStore(t)
	a := Attempt{"t", "task-0000000001", 1}
	s.SetTree("t")
	if err := s.Write(a, "stdout", []byte("0123456789")); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setxattr(s.Path(a, "stdout"), "user.mw.start", []byte{0, 0, 0, 0, 0, 0, 0, 4}, 0); err != nil {
		t.Skipf("not tested: this file system has no extended attributes: %v", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /output/{task}/{attempt}/{stream}", s.getOutput)
	for part, want := range map[string]string{"": "410 4 ", "bytes=3-": "410 4 ", "bytes=4-": "206  456789"} {
		r := httptest.NewRequest(http.MethodGet, "/output/task-0000000001/1/stdout", nil)
		r.Header.Set("Range", part)
		rw := httptest.NewRecorder()
		mux.ServeHTTP(rw, r)
		body := rw.Body.String()
		if rw.Code == http.StatusGone {
			body = ""
		}
		if got := fmt.Sprint(rw.Code, " ", rw.Header().Get(task.StartHeader), " ", body); got != want {
			t.Errorf("%q: %s, want %s", part, got, want)
		}
	}
}

// A client can resume after a broken connection, also while the attempt is running.
func TestFollowerResumesFromOffset(t *testing.T) {
	s := testStore(t)
	a := Attempt{"t", "task-0000000001", 1}
	s.SetTree("t")
	ended := sync.OnceFunc(s.Begin(a))
	defer ended()
	if err := s.Write(a, "stdout", []byte("0123456789")); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /output/{task}/{attempt}/{stream}", s.getOutput)
	r := httptest.NewRequest(http.MethodGet, "/output/task-0000000001/1/stdout?follow=1", nil)
	r.Header.Set("Range", "bytes=7-")
	rw := httptest.NewRecorder()
	time.AfterFunc(time.Millisecond, ended)
	mux.ServeHTTP(rw, r)
	if rw.Code != http.StatusPartialContent || rw.Body.String() != "789" {
		t.Errorf("answer is %d %q, want 206 and 789", rw.Code, rw.Body)
	}
}

// The read mark holds the offset of the slowest follower. After a follower's connection breaks, its
// offset is kept for reconnectGrace.
func TestSlowestFollowerIsMarked(t *testing.T) {
	path := filepath.Join(t.TempDir(), "output")
	if err := os.WriteFile(path, make([]byte, 100), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setxattr(path, "user.mw.test", nil, 0); err != nil {
		t.Skipf("not tested: this file system has no extended attributes: %v", err)
	}
	synctest.Test(t, func(t *testing.T) {
		var all followers
		follow := func(from int64) *follower {
			f, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			return all.add(f, from)
		}
		marked := func(want int) {
			t.Helper()
			synctest.Wait()
			var b [8]byte
			got := -1
			if n, err := unix.Getxattr(path, "user.mw.read", b[:]); err == nil && n == 8 {
				got = int(b[7])
			}
			if got != want {
				t.Errorf("marked %d, want %d", got, want)
			}
		}
		marked(-1)
		slow, fast := follow(10), follow(50)
		marked(10)
		all.leave(slow, false)
		marked(10)
		back := follow(20)
		marked(20)
		all.leave(back, true)
		marked(50)
		all.leave(fast, false)
		time.Sleep(reconnectGrace - time.Second)
		marked(50)
		time.Sleep(time.Second)
		marked(-1)
	})
}
