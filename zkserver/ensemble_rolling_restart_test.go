package zkserver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/wire"
)

// stop shuts a member down gracefully, like SIGTERM.
func (r *testCluster) stop(n int) {
	r.ends[n]()
	delete(r.servers, n)
	delete(r.ends, n)
}

// A writer sets one znode repeatedly. Like a client library, it moves to another member when its
// connection closes.
type writer struct {
	*clusterClient
	path    string
	member  int // the member that it is connected to
	count   int // writes that were applied
	lost    int // connections that closed with a write in flight
	unknown int // writes that were applied but not answered
	longest time.Duration
	over    atomic.Bool
	ended   chan struct{}
}

// write sets the znode repeatedly until the over flag is set. The version check proves that no
// write is duplicated or lost.
func (w *writer) write() {
	defer close(w.ended)
	for !w.over.Load() {
		begin := time.Now()
		if w.hungUp() && !w.moveOn() {
			return
		}
		w.xid++
		w.send(w.xid, wire.OpSetData, &wire.SetDataRequest{Path: w.path, Data: []byte("x"), Version: int32(w.count)})
		h, err := w.next(nil)
		switch {
		case err != nil:
			w.lost++
			if !w.moveOn() {
				return
			}
		case h.Err != wire.OK:
			w.Errorf("write %d of %s: %v", w.count, w.path, h.Err)
			return
		default:
			w.count++
		}
		w.longest = max(w.longest, time.Since(begin))
		time.Sleep(time.Millisecond)
	}
}

// hungUp reports whether the server has closed the connection. A real client would notice this in
// its read loop.
func (w *writer) hungUp() bool {
	w.nc.SetReadDeadline(time.Now().Add(time.Microsecond))
	_, err := w.br.Peek(1)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// moveOn connects to another member and determines whether the last write was applied.
func (w *writer) moveOn() bool {
	begin := time.Now()
	for {
		w.nc.Close()
		w.member = w.member%3 + 1
		if err := w.handshake(w.member, w.resumeRequest()); err == nil {
			break
		} else if errors.Is(err, errRefused) || time.Since(begin) > 5*time.Second {
			w.Errorf("%s: no member accepts the session: %v", w.path, err)
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
	var got wire.GetDataResponse
	w.xid++
	w.send(w.xid, wire.OpGetData, &wire.PathWatchRequest{Path: w.path})
	if h, err := w.next(&got); err != nil || h.Err != wire.OK || int(got.Stat.Version) < w.count || int(got.Stat.Version) > w.count+1 {
		w.Errorf("%s after the move: %v, %v, version %d after %d writes", w.path, err, h.Err, got.Stat.Version, w.count)
		return false
	}
	w.unknown += int(got.Stat.Version) - w.count
	w.count = int(got.Stat.Version)
	return true
}

// writers starts one writer on each member. The returned function stops them and checks their
// results.
func (r *testCluster) writers() (end func()) {
	var all []*writer
	for n := 1; n <= 3; n++ {
		w := &writer{clusterClient: r.connect(n, 10*time.Second), path: fmt.Sprintf("/w%d", n), member: n, ended: make(chan struct{})}
		w.create(w.path, 0)
		all = append(all, w)
	}
	for _, w := range all {
		go w.write()
	}
	return func() {
		for _, w := range all {
			w.over.Store(true)
			<-w.ended
			r.Logf("%s: %d writes, the longest took %v; %d connections ended before an answer, %d after the write", w.path, w.count, w.longest, w.lost, w.unknown)
			if w.count < 100 || w.longest > 100*time.Millisecond || w.lost > 0 {
				r.Errorf("%s: %d writes, the longest took %v", w.path, w.count, w.longest)
			}
		}
	}
}

// Each member is upgraded during its restart. Commands of the new version must be rejected until
// all members support it.
func TestNoWriteFailsWhileMembersAreRestartedOneByOne(t *testing.T) {
	speaks := map[int]uint8{1: 1, 2: 1, 3: 2} // member 3 is already upgraded
	early := ensemble.Proposal{Data: (&command.Command{Kind: command.SetSecret, Secret: []byte("late")}).Append(nil), Version: 2}
	withCluster(t, func(cfg *Config) { cfg.version = speaks[cfg.Ensemble.Number] }, func(r *testCluster) {
		end := r.writers()
		for n := 1; n <= 3; n++ {
			time.Sleep(200 * time.Millisecond)
			if err := r.servers[3].node.Enqueue(t.Context(), early); n < 3 && !errors.Is(err, ensemble.ErrVersion) {
				r.Errorf("a command of the later version with members of the earlier one: %v", err)
			}
			speaks[n] = 2
			r.stop(n)
			r.start(n)
			r.settle()
		}
		r.await("the later version", func() bool { return r.servers[1].node.Version() == 2 && r.servers[3].node.Version() == 2 })
		if err := r.servers[3].node.Enqueue(t.Context(), early); err != nil {
			r.Error(err)
		}
		time.Sleep(200 * time.Millisecond)
		end()
		speaks[1] = 1
		r.stop(1)
		r.start(1)
		if err := <-r.errs[1]; !errors.Is(err, ensemble.ErrOutdated) {
			r.Errorf("the older version exited with %v, want ErrOutdated", err)
		}
	})
}

// The migration takes two rounds of restarts: first members accept both TLS and plaintext, and then
// they require TLS.
func TestNoWriteFailsWhileMembersMoveToTLS(t *testing.T) {
	file := filepath.Join(t.TempDir(), "members.pem")
	secured := map[int]PeerTLS{}
	withCluster(t, func(cfg *Config) { cfg.Ensemble.TLS = secured[cfg.Ensemble.Number] }, func(r *testCluster) {
		ca := certstest.NewIssuer(t, "ca")
		text := append(certstest.PEM(t, ca.Issue(t, certstest.Named("member"))), ca.PEM()...)
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		end := r.writers()
		for _, either := range []bool{true, false} {
			for n := 1; n <= 3; n++ {
				time.Sleep(200 * time.Millisecond)
				secured[n] = PeerTLS{Cert: file, Key: file, CA: file, AnyName: true, TakePlain: either, DialPlain: either}
				r.stop(n)
				r.start(n)
				r.settle()
			}
		}
		time.Sleep(200 * time.Millisecond)
		end()
	})
}
