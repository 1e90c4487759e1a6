package tcp_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/tcp"
)

func TestSnapshotArrivesWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	p := start(t, func(_ int, c *tcp.Config, _ *receiver) { c.SnapshotRate = 1 << 40 })
	data := make([]byte, 3<<20+17)
	rand.Read(data)
	if err := p.ends[0].SendSnapshot(t.Context(), 2, sends(bytes.NewReader(data))); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(p.got[1].snapshot, data) {
		t.Error("the received snapshot differs")
	}
	cut := io.MultiReader(bytes.NewReader(data[:1<<20]), failing{})
	if err := p.ends[0].SendSnapshot(t.Context(), 2, sends(cut)); err == nil {
		t.Error("half a snapshot was sent")
	}
	r := p.got[1]
	r.wait(t, "the end of half a snapshot", func() bool { return r.broken != nil })
	r.failWith = errors.New("no room for it")
	if err := p.ends[0].SendSnapshot(t.Context(), 2, sends(bytes.NewReader(data))); err == nil || !strings.Contains(err.Error(), "no room for it") {
		t.Errorf("error is %v", err)
	}
	if err := p.ends[0].SendSnapshot(t.Context(), 9, sends(bytes.NewReader(data))); err == nil {
		t.Error("a snapshot was sent to an unknown member")
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("disk") }

// inSlowCluster runs a test with three members on slow links. The third member is down and has
// missed several MiB of writes.
func inSlowCluster(t *testing.T, rate int, test func(c *cluster, written, commands int)) {
	if testing.Short() {
		t.Skip("much work for the race detector, and tested without -short")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c := newClusterOn(t, 3, newNetwork(ctx, 3, rate))
		for i := range 3 {
			c.start(i)
		}
		for i := range 3 {
			<-c.running[i].node.Ready()
		}
		for c.leader() == 2 {
			if err := c.running[2].node.HandOver(ctx); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		c.kill(2)
		const size, commands = 16 << 10, 256
		for n := range commands {
			c.propose(0, fmt.Sprintf("%d %s", n, strings.Repeat("x", size)))
		}
		defer func() {
			for _, p := range c.running {
				p.stop()
			}
			cancel()
			time.Sleep(time.Second) // lets the links drain
		}()
		test(c, size*commands, commands)
	})
}

// The link breaks every two seconds, and can carry at most half of the snapshot between two breaks.
// The transfer completes anyway, because the sender resumes where it stopped.
func TestSnapshotTransferResumes(t *testing.T) {
	inSlowCluster(t, 1<<20, func(c *cluster, written, commands int) {
		before, term := c.net.bytes(0, 2)+c.net.bytes(1, 2), c.running[0].node.Status().Term
		began := time.Now()
		back := c.start(2)
		for back.machine.loaded() == 0 {
			if time.Sleep(2 * time.Second); time.Since(began) > time.Minute {
				c.t.Fatalf("the member has no snapshot after %v", time.Since(began))
			}
			c.net.cut(2)
		}
		carried := c.net.bytes(0, 2) + c.net.bytes(1, 2) - before
		c.t.Logf("there after %v, %d bytes carried for %d", time.Since(began), carried, written)
		// Check the byte count only if the term is unchanged, because a new leader would send a
		// different snapshot from the beginning.
		if now := c.running[0].node.Status().Term; now == term && carried > written*3/2 {
			c.t.Errorf("%d bytes carried for a state of %d", carried, written)
		}
		for len(back.machine.list()) < commands {
			if time.Sleep(100 * time.Millisecond); time.Since(began) > 2*time.Minute {
				c.t.Fatalf("the member has %d commands after %v", len(back.machine.list()), time.Since(began))
			}
		}
	})
}

// A snapshot transfer only uses spare bandwidth, so heartbeats are on time and a follower's writes
// continue.
func TestASnapshotDelaysNeitherHeartbeatsNorWrites(t *testing.T) {
	inSlowCluster(t, 1<<20, func(c *cluster, written, commands int) {
		term := c.running[0].node.Status().Term
		follower := 1 - c.leader()
		began, slowest := time.Now(), time.Duration(0)
		back := c.start(2)
		for n := 0; back.machine.loaded() == 0; n++ { // until the restarted member has loaded the snapshot
			at := time.Now()
			c.propose(follower, fmt.Sprintf("meanwhile %d", n))
			slowest = max(slowest, time.Since(at))
			if time.Sleep(50 * time.Millisecond); time.Since(began) > time.Minute {
				c.t.Fatalf("the member has %d commands after %v", len(back.machine.list()), time.Since(began))
			}
		}
		c.t.Logf("%d bytes in %v, slowest write %v", written, time.Since(began), slowest)
		if now := c.running[0].node.Status().Term; now != term {
			c.t.Errorf("term %d has become term %d", term, now)
		}
		if slowest > 250*time.Millisecond {
			c.t.Errorf("a write took %v", slowest)
		}
	})
}
