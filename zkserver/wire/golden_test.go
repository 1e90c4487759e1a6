package wire_test

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A frame is one message of the recorded conversation between Apache ZooKeeper's Java client and
// its server; see testdata/README.md.
type frame struct {
	conn    string // "1" for the first connection, …
	request bool   // from the client
	bytes   []byte // without the length
}

// TestRecordedConversationDecodes checks that every recorded frame decodes completely and encodes
// to the same bytes.
func TestRecordedConversationDecodes(t *testing.T) {
	for i, m := range replay(t, recording(t)) {
		if m.err != nil {
			t.Errorf("frame %d: decode %s: %v", i, m.what, m.err)
		}
		if m.left != 0 {
			t.Errorf("frame %d: %s leaves %d bytes", i, m.what, m.left)
		}
		var b []byte
		for _, r := range m.records {
			b = r.Append(b)
		}
		if !bytes.Equal(b, m.frame.bytes) {
			t.Errorf("frame %d: %s\n got %x\nwant %x", i, m.what, b, m.frame.bytes)
		}
	}
}

// TestRecordingHasEveryOp checks that the recorded conversation covers every opcode.
func TestRecordingHasEveryOp(t *testing.T) {
	// These ops need a special server or client configuration, or are never sent on their own.
	never := []wire.Op{wire.OpSASL, wire.OpCheck, wire.OpDeleteContainer}

	seen := map[string]bool{}
	for _, m := range replay(t, recording(t)) {
		seen[m.what] = true
	}
	for op := wire.Op(-20); op < 200; op++ {
		if wire.NewRequest(op) == nil || slices.Contains(never, op) {
			continue
		}
		if !seen["request "+op.String()] || !seen["reply "+op.String()] {
			t.Errorf("no request or no reply of %v in the recording", op)
		}
	}
}

// TestStatsMatchJavaClient compares each decoded Stat, field by field, with the Java client's
// output.
func TestStatsMatchJavaClient(t *testing.T) {
	var got []string
	for _, m := range replay(t, recording(t)) {
		if strings.HasPrefix(m.what, "reply ") {
			for _, r := range m.records {
				got = append(got, stats(r)...)
			}
		}
	}
	printed, err := os.ReadFile("testdata/java-stats.txt")
	if err != nil {
		t.Fatal(err)
	}
	// The Java client does not print every Stat, so skip replies until the next match.
	for want := range strings.Lines(string(printed)) {
		want = strings.TrimSpace(want)
		i := slices.Index(got, want)
		if i < 0 {
			t.Fatalf("no reply reads as\n%s\nleft are\n%s", want, strings.Join(got, "\n"))
		}
		got = got[i+1:]
	}
}

func stats(r wire.Record) []string {
	switch r := r.(type) {
	case *wire.Create2Response:
		return []string{statLine(r.Stat)}
	case *wire.StatResponse:
		return []string{statLine(r.Stat)}
	case *wire.GetDataResponse:
		return []string{statLine(r.Stat)}
	case *wire.Children2Response:
		return []string{statLine(r.Stat)}
	case *wire.GetACLResponse:
		return []string{statLine(r.Stat)}
	case *wire.MultiResponse:
		var all []string
		for _, res := range r.Results {
			all = append(all, stats(res.Reply)...)
		}
		return all
	}
	return nil
}

func statLine(s wire.Stat) string {
	return fmt.Sprintf("stat czxid=%d mzxid=%d ctime=%d mtime=%d version=%d cversion=%d aversion=%d owner=%d length=%d children=%d pzxid=%d",
		s.Czxid, s.Mzxid, s.Ctime, s.Mtime, s.Version, s.Cversion, s.Aversion, s.EphemeralOwner, s.DataLength, s.NumChildren, s.Pzxid)
}

// A message is a frame with its decoded records.
type message struct {
	frame   frame
	what    string // "request create", "reply create", "event", …
	op      wire.Op
	records []wire.Record
	left    int // trailing bytes after the last record
	err     error
}

// replay decodes frames as the client and server would. It finds a reply's op through the request
// with the same xid.
func replay(t testing.TB, frames []frame) []message {
	t.Helper()
	ops := map[string]wire.Op{} // by connection and xid
	greeted := map[string]bool{}
	var out []message
	for _, f := range frames {
		m := message{frame: f}
		d := wire.NewDecoder(f.bytes)
		read := func(r wire.Record) {
			if r == nil {
				t.Fatalf("%s: no record", m.what)
			}
			r.Decode(&d)
			m.records = append(m.records, r)
		}
		side := fmt.Sprint(f.conn, f.request)
		switch {
		case !greeted[side] && f.request:
			m.what = "connect request"
			read(new(wire.ConnectRequest))
		case !greeted[side]:
			m.what = "connect reply"
			read(new(wire.ConnectResponse))
		case f.request:
			h := new(wire.RequestHeader)
			read(h)
			ops[fmt.Sprint(f.conn, " ", h.Xid)] = h.Op
			m.op = h.Op
			m.what = "request " + h.Op.String()
			read(wire.NewRequest(h.Op))
		default:
			h := new(wire.ReplyHeader)
			read(h)
			m.op = ops[fmt.Sprint(f.conn, " ", h.Xid)]
			m.what = "reply " + m.op.String()
			switch {
			case h.Xid == wire.XidWatch:
				m.what = "event"
				read(new(wire.WatcherEvent))
			case h.Err == wire.OK:
				read(wire.NewReply(m.op))
			}
		}
		greeted[side] = true
		m.left, m.err = d.Len(), d.Err()
		out = append(out, m)
	}
	return out
}

// recording reads testdata/java-3.8.0.txt. Each line has a connection number, a direction (">" for
// a request or "<" for a reply), and the frame in hexadecimal.
func recording(t testing.TB) []frame {
	t.Helper()
	file, err := os.Open("testdata/java-3.8.0.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var frames []frame
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		b, err := hex.DecodeString(fields[2])
		if err != nil {
			t.Fatal(err)
		}
		frames = append(frames, frame{conn: fields[0], request: fields[1] == ">", bytes: b})
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return frames
}

// A cut is one line of testdata/cut-3.8.0.txt. It records Apache ZooKeeper's reply to a request
// body truncated to n bytes, for every n in [from, to].
type cut struct {
	op       wire.Op
	body     []byte
	from, to int
	answer   string // a code, "closed" or "silent"
}

// takesNullPath lists the ops for which Apache ZooKeeper treats a null path like a nonexistent
// path. This package rejects a null path in every record instead, which is harmless because no
// client sends a null path.
var takesNullPath = []wire.Op{wire.OpSetData, wire.OpSetACL, wire.OpSync, wire.OpRemoveWatches, wire.OpAddWatch}

// TestTruncatedRequestsFailLikeApache checks that Decode fails for exactly those requests that
// Apache ZooKeeper could not decode. Apache ZooKeeper replies to such a request with a marshalling
// error, or closes the connection if it is an "auth" request.
func TestTruncatedRequestsFailLikeApache(t *testing.T) {
	for _, c := range readCuts(t) {
		faulty := c.answer == "-5" || c.answer == "closed"
		if strings.HasPrefix(string(c.body), "\xff\xff\xff\xff") && slices.Contains(takesNullPath, c.op) {
			faulty = true
		}
		for n := c.from; n <= c.to; n++ {
			if err := wire.Decode(c.body[:n], wire.NewRequest(c.op)); faulty != (err != nil) {
				t.Errorf("%v truncated to %d of %d bytes: %v; Apache ZooKeeper replied %s\n%x", c.op, n, len(c.body), err, c.answer, c.body[:n])
			}
		}
	}
}

func readCuts(t *testing.T) []cut {
	t.Helper()
	file, err := os.Open("testdata/cut-3.8.0.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	number := func(s string) int {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	var cuts []cut
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		body, err := hex.DecodeString(f[1])
		if err != nil {
			t.Fatal(err)
		}
		cuts = append(cuts, cut{op: wire.Op(number(f[0])), body: body, from: number(f[2]), to: number(f[3]), answer: f[4]})
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return cuts
}
