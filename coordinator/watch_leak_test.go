package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// connectInMemory opens a session with an in-memory server, for use in a synctest bubble.
func connectInMemory(t *testing.T) *Session {
	t.Helper()
	return connectVia(t, zktest.NewServer(t, zktest.InMemory).Dial)
}

func connectVia(t *testing.T, dial func(context.Context, string, string) (net.Conn, error)) *Session {
	t.Helper()
	if plainServer {
		dial = zktest.Plain(dial)
	}
	s, err := Connect(t.Context(), Config{Dial: dial, SessionTimeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	if err := s.EnsureTree(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

func mustCreate(t *testing.T, s *Session, path string) {
	t.Helper()
	if _, err := s.Create(t.Context(), path, nil, Persistent); err != nil {
		t.Fatal(err)
	}
}

func mustDelete(t *testing.T, s *Session, path string) {
	t.Helper()
	if err := s.Delete(t.Context(), path, AnyVersion); err != nil {
		t.Fatal(err)
	}
}

// plainServer hides mw's protocol extensions from test sessions, so that the server behaves like
// Apache ZooKeeper.
var plainServer = false

func TestNoWatchLeaksWithoutAwaitExtension(t *testing.T) {
	plainServer = true
	defer func() { plainServer = false }()
	for name, test := range map[string]func(*testing.T){
		"gone":          TestDeletedZnodeLeaksNoWatch,
		"come":          TestCompletedAwaitLeaksNoWatch,
		"cancelled":     TestCancelledAwaitLeaksNoWatch,
		"others":        TestAwaitDoesNotWakeOtherWaiters,
		"other numbers": TestSkippedSequenceNumberLeaksNoWatch,
		"recreated":     TestRecreatedZnodeIsReported,
	} {
		t.Run(name, test)
	}
}

// A creation watch on a znode that is never recreated would remain until the session ends. After a
// few thousand workers, such watches would exhaust the limit and force polling.
func TestDeletedZnodeLeaksNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := connectInMemory(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range 30 {
			path := fmt.Sprintf("/workers/w%d", i)
			mustCreate(t, s, path)
			states, lists := s.FollowData(ctx, path), s.FollowChildren(ctx, path)
			<-states
			<-lists
			done := make(chan error, 1)
			go func() { done <- s.AwaitGone(ctx, path) }()
			synctest.Wait()
			mustDelete(t, s, path)
			for (<-states).Exists {
			}
			for (<-lists).Exists {
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		cancel() // The code that follows workers also cancels after the deletion.
		synctest.Wait()
		if n := s.tr.dialer.Watches(); n != 1 {
			t.Errorf("%d watches remain, want only the watch on /access", n)
		}
	})
}

// AwaitExists must not leave a data watch behind. About 3,000 such watches would exhaust the watch
// limit, and polling would then delay further results by a second.
func TestCompletedAwaitLeaksNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := connectInMemory(t)
		for i := range 30 {
			path := fmt.Sprintf("/tasks/t%d", i)
			done := make(chan error, 1)
			go func() { done <- s.AwaitExists(t.Context(), path) }()
			synctest.Wait()
			mustCreate(t, s, path)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if err := s.AwaitExists(t.Context(), path); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if n := s.tr.dialer.Watches(); n != 1 {
			t.Errorf("%d watches remain, want only the watch on /access", n)
		}
	})
}

// A cancelled AwaitExists must remove its watch. About 3,000 leaked watches would exhaust the watch
// limit, and polling would then delay further results by a second.
func TestCancelledAwaitLeaksNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked zktest.Tally
		s := connectVia(t, asked.Through(zktest.NewServer(t, zktest.InMemory).Dial))
		stays := make(chan error, 1)
		go func() { stays <- s.AwaitExists(t.Context(), "/tasks/t1") }()
		for i := range 30 {
			// Half of the contexts have already expired.
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%2)*time.Second)
			if err := s.AwaitExists(ctx, fmt.Sprintf("/tasks/t%d", i)); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			cancel()
		}
		synctest.Wait()
		if n := s.tr.dialer.Watches(); n > 2 {
			t.Errorf("%d watches remain, want only the watches on /access and the awaited znode", n)
		}
		if n := asked.Counts()[wire.OpAwait]; !plainServer && n != 1+2*15 { // 1 is pending; 15 were sent and cancelled
			t.Errorf("%d awaits", n)
		}
		mustCreate(t, s, "/tasks/t1")
		if err := <-stays; err != nil {
			t.Error(err)
		}
	})
}

// AwaitExists removes its watch if the znode already exists. That removal must not make other
// waiters read their znodes again.
func TestAwaitDoesNotWakeOtherWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked zktest.Tally
		s := connectVia(t, asked.Through(zktest.NewServer(t, zktest.InMemory).Dial))
		mustCreate(t, s, "/tasks/a")
		done := make(chan error, 1)
		go func() { done <- s.AwaitExists(t.Context(), "/tasks/b") }()
		synctest.Wait()
		if err := s.AwaitExists(t.Context(), "/tasks/a"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		asked.Counts()
		mustCreate(t, s, "/tasks/b")
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if n := asked.Counts()[wire.OpExists]; n != 0 {
			t.Errorf("sent %d extra Exists requests", n)
		}
	})
}

// A sequenceWatch watches the name with the next sequence number. If a znode with another prefix
// takes that number, the watch would never fire, so it must be removed.
func TestSkippedSequenceNumberLeaksNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := connectInMemory(t)
		for range smallDirectory + 1 {
			if _, err := s.Create(t.Context(), task.PathPrefix, nil, Sequential); err != nil {
				t.Fatal(err)
			}
		}
		entries := s.FollowSequence(t.Context(), task.TasksPath, task.IDPrefix)
		go func() {
			for range entries {
			}
		}()
		for range 20 {
			time.Sleep(time.Minute)
			if _, err := s.Create(t.Context(), "/tasks/other-", nil, Sequential); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		if n := s.tr.dialer.Watches(); n > 3 {
			t.Errorf("%d watches remain, want only the watches on /access, /tasks and the next number", n)
		}
	})
}

// A subscriber is notified when a deleted znode is recreated, whether that happens soon or much
// later.
func TestRecreatedZnodeIsReported(t *testing.T) {
	for _, away := range []time.Duration{time.Millisecond, 300 * time.Millisecond, deletedPollTime, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := connectInMemory(t)
			mustCreate(t, s, "/workers/w")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			states, lists := s.FollowData(ctx, "/workers/w"), s.FollowChildren(ctx, "/workers/w")
			<-states
			<-lists
			mustDelete(t, s, "/workers/w")
			returned := make(chan time.Time, 2)
			go func() { returned <- waitRecreated(states, func(d Data) bool { return d.Exists }) }()
			go func() { returned <- waitRecreated(lists, func(c Children) bool { return c.Exists }) }()
			time.Sleep(away)
			mustCreate(t, s, "/workers/w")
			created := time.Now()
			for range 2 {
				if late := (<-returned).Sub(created); late > 2*deletedPollInterval {
					t.Errorf("deleted for %v: reported %v late", away, late)
				}
			}
		})
	}
}

// waitRecreated receives states until the znode has been deleted and recreated, and returns that
// time.
func waitRecreated[T any](states <-chan T, exists func(T) bool) time.Time {
	gone := false
	for state := range states {
		if gone = gone || !exists(state); gone && exists(state) {
			break
		}
	}
	return time.Now()
}

// A read can set its watch after the caller has cancelled the read. That watch must count against
// the watch limit, and the next subscriber reuses it.
func TestWatchOfCancelledReadIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		front := zktest.NewListener()
		server := zktest.NewServer(t, zktest.InMemory)
		proxy := zktest.NewMemoryProxy(t, front, server.Listener())
		s := connectVia(t, front.Dial)
		proxy.SetMode(zktest.Silence)
		ctx, cancel := context.WithCancel(t.Context())
		states := s.FollowData(ctx, "/workers/w")
		synctest.Wait()
		cancel()
		for range states {
		}
		proxy.SetMode(zktest.Pass)
		synctest.Wait()
		if n := s.tr.dialer.Watches(); n > 2 { // one or two reads were in flight
			t.Errorf("%d watches are counted", n)
		}
		again, cancel := context.WithCancel(t.Context())
		defer cancel()
		states = s.FollowData(again, "/workers/w")
		<-states
		mustCreate(t, s, "/workers/w")
		if d := <-states; !d.Exists {
			t.Error("the creation was not reported")
		}
		cancel()
		synctest.Wait()
		mustDelete(t, s, "/workers/w")
		synctest.Wait()
		if n := s.tr.dialer.Watches(); n != 1 {
			t.Errorf("%d watches remain, want only the watch on /access", n)
		}
	})
}
