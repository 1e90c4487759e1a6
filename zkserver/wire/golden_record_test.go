package wire_test

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

var recordFrom = flag.String("record", "", "record new testdata from the empty Apache ZooKeeper at `host:port`")

// TestRecord writes the recordings in testdata. It is skipped unless -record names a server. See
// testdata/README.md for how to start that server.
func TestRecord(t *testing.T) {
	if *recordFrom == "" {
		t.Skip("no -record")
	}
	rec := &recorder{server: *recordFrom}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { rec.serve(ln) })

	java := exec.CommandContext(t.Context(), "java", "-cp", "/usr/share/java/zookeeper.jar", "testdata/Record.java", ln.Addr().String())
	java.Stderr = os.Stderr
	printed, err := java.Output()
	if err != nil {
		t.Fatalf("run Record.java: %v", err)
	}
	ln.Close()
	wg.Wait()

	if err := os.WriteFile("testdata/java-stats.txt", printed, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("testdata/java-3.8.0.txt", rec.out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// A recorder is a proxy that logs every frame before forwarding it.
type recorder struct {
	server string

	mu    sync.Mutex // protects the fields below
	conns int
	out   bytes.Buffer
}

func (r *recorder) serve(ln net.Listener) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		client, err := ln.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", r.server)
		if err != nil {
			client.Close()
			continue
		}
		r.mu.Lock()
		r.conns++
		n := r.conns
		r.mu.Unlock()
		wg.Go(func() { r.pump(n, ">", client, server) })
		wg.Go(func() { r.pump(n, "<", server, client) })
	}
}

// pump forwards frames until either side closes, or until the client requests the path /cut.
func (r *recorder) pump(conn int, arrow string, from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	for {
		b, err := wire.ReadFrame(from, nil, wire.MaxFrame)
		if err != nil {
			return
		}
		if bytes.Contains(b, []byte("/cut")) {
			return
		}
		r.mu.Lock()
		fmt.Fprintf(&r.out, "%d %s %x\n", conn, arrow, b)
		r.mu.Unlock()
		frame, start := wire.BeginFrame(nil)
		if _, err := to.Write(wire.EndFrame(append(frame, b...), start)); err != nil && !errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

// TestRecordCuts writes testdata/cut-3.8.0.txt from the bodies that TestRecord
// recorded.
func TestRecordCuts(t *testing.T) {
	if *recordFrom == "" {
		t.Skip("no -record")
	}
	var out bytes.Buffer
	for _, p := range probes(t) {
		for from := 0; from <= len(p.body); {
			answer := sendProbe(t, p.op, p.body[:from])
			to := from
			for to < len(p.body) && sendProbe(t, p.op, p.body[:to+1]) == answer {
				to++
			}
			fmt.Fprintf(&out, "%d %x %d %d %s\n", p.op, p.body, from, to, answer)
			from = to + 1
		}
	}
	if err := os.WriteFile("testdata/cut-3.8.0.txt", out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// A probe is a request that the test sends many times, truncated to every possible length.
type probe struct {
	op   wire.Op
	body []byte
}

// probes returns the shortest recorded body of each op. If the body starts with a path, it also
// returns a copy with a null path.
func probes(t *testing.T) []probe {
	pathless := []wire.Op{wire.OpMulti, wire.OpMultiRead, wire.OpReconfig, wire.OpAuth, wire.OpSetWatches, wire.OpSetWatches2}

	shortest := map[wire.Op][]byte{}
	for _, m := range replay(t, recording(t)) {
		h, ok := m.records[0].(*wire.RequestHeader)
		if !ok || h.Op == wire.OpCloseSession {
			continue
		}
		body := m.frame.bytes[8:]
		if old := shortest[h.Op]; len(body) > 0 && (old == nil || len(body) < len(old)) {
			shortest[h.Op] = body
		}
	}
	var all []probe
	for op, body := range shortest {
		all = append(all, probe{op, body})
		if slices.Contains(pathless, op) {
			continue
		}
		d := wire.NewDecoder(body)
		d.Path()
		all = append(all, probe{op, append(wire.AppendBytes(nil, nil), d.Rest()...)})
	}
	slices.SortFunc(all, func(a, b probe) int {
		return cmp.Or(cmp.Compare(a.op, b.op), cmp.Compare(len(b.body), len(a.body)))
	})
	return all
}

// sendProbe sends one request in a new session. It returns the reply code as a number, or "silent"
// or "closed".
func sendProbe(t *testing.T, op wire.Op, body []byte) string {
	t.Helper()
	nc, err := net.Dial("tcp", *recordFrom)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := exchange(nc, (&wire.ConnectRequest{TimeoutMillis: 2000}).Append(nil)); err != nil {
		t.Fatal(err)
	}
	b, err := exchange(nc, append((&wire.RequestHeader{Xid: 1, Op: op}).Append(nil), body...))
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silent"
	case err != nil:
		return "closed"
	}
	var h wire.ReplyHeader
	if err := wire.Decode(b, &h); err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(int(h.Err))
}

// exchange sends one frame and returns the next frame received.
func exchange(nc net.Conn, content []byte) ([]byte, error) {
	b, start := wire.BeginFrame(nil)
	if _, err := nc.Write(wire.EndFrame(append(b, content...), start)); err != nil {
		return nil, err
	}
	nc.SetReadDeadline(time.Now().Add(time.Second))
	return wire.ReadFrame(nc, nil, wire.MaxFrame)
}
