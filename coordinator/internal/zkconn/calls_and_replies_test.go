package zkconn

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-zookeeper/zk"
)

// answer encodes a reply. On success it contains body as a length-prefixed buffer, unless body is
// nil, followed by a Stat.
func answer(xid, code int32, body []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(xid))
	b = binary.BigEndian.AppendUint64(b, 7) // zxid
	b = binary.BigEndian.AppendUint32(b, uint32(code))
	if code == 0 {
		if body != nil {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
		}
		for at := range uint64(8) {
			b = binary.BigEndian.AppendUint64(b, at)
		}
		b = binary.BigEndian.AppendUint32(b, 8)
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// event encodes a watch event.
func event(of zk.EventType, path string) []byte {
	b := binary.BigEndian.AppendUint32(nil, 0xffffffff)
	b = append(b, make([]byte, 12)...)
	b = binary.BigEndian.AppendUint32(b, uint32(of))
	b = binary.BigEndian.AppendUint32(b, 3)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(path))), path...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// granted returns a connection after a successful handshake, and the server's end. Requests are
// discarded.
func granted(t *testing.T) (*conn, io.Writer) {
	c, far, results := connected(t)
	completeHandshake(t, c, far, results)
	go func() { _, _ = io.Copy(io.Discard, far) }()
	return c, far
}

// ready is like [granted], but the server has also replied that it does not support awaits.
func ready(t *testing.T) (*conn, io.Writer) {
	c, far := granted(t)
	if err := c.dispatch(c.extensionCheck.xid, Answer{Code: codeNoNode}); err != nil {
		t.Fatal(err)
	}
	return c, far
}

func TestCallsBypassLibrary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := ready(t)
		first, second := NewCall(3), NewCall(1)
		first.Read(GetData, "/a", true)
		first.Read(Exists, "/no", true)
		first.Read(GetChildren, "/", false)
		second.Read(GetData, "/b", false)
		if !c.call(first) || !c.call(second) {
			t.Fatal("not sent")
		}
		if first.xid == second.xid || first.xid < firstXid {
			t.Errorf("xids %d and %d", first.xid, second.xid)
		}
		large := strings.Repeat("a", 2*readBuffer)
		children := append(binary.BigEndian.AppendUint32(nil, 1), "\x00\x00\x00\x01a"...)
		list := answer(first.xid, 0, children)
		list = append(list[:20], list[24:]...) // a list has no length prefix
		binary.BigEndian.PutUint32(list, uint32(len(list)-4))
		forLibrary := answer(4, 0, []byte("x"))
		go func() {
			_, _ = far.Write(bytes.Join([][]byte{answer(first.xid, 0, []byte(large)), answer(first.xid, codeNoNode, nil), list,
				event(zk.EventNodeDataChanged, "/a"), forLibrary, answer(second.xid, codeNoNode, nil)}, nil))
		}()
		got := make([]byte, len(forLibrary))
		if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, forLibrary) {
			t.Errorf("the library reads %q, %v", got, err)
		}
		<-first.Done()
		a := first.Answers()
		data, stat, ok := a[0].Data()
		want := zk.Stat{Mzxid: 1, Ctime: 2, Mtime: 3, Cversion: 4, EphemeralOwner: 5 << 32, DataLength: 6, Pzxid: 7<<32 | 8}
		if !ok || string(data) != large || stat != want {
			t.Errorf("data of %d bytes, %+v, %v", len(data), stat, ok)
		}
		if names, stat, ok := a[2].Children(); !ok || len(names) != 1 || names[0] != "a" || stat != want {
			t.Errorf("children %q, %+v, %v", names, stat, ok)
		}
		select {
		case <-a[0].Watch.Fired():
		default:
			t.Error("the watch has not fired")
		}
		select {
		case <-a[1].Watch.Fired():
			t.Error("the watch for a creation has fired")
		default:
		}
		if a[1].Code != codeNoNode || a[2].Watch != nil || c.seen.Load() != 7 || c.watches.count() != 1 {
			t.Errorf("%+v, seen %d, %d watches", a[1:], c.seen.Load(), c.watches.count())
		}
		go func() { _, _ = c.Read(got) }()
		<-second.Done()
		third := NewCall(1)
		third.Read(Exists, "/c", false)
		c.call(third)
		_ = c.Close()
		if <-third.Done(); third.Complete() || c.call(NewCall(1)) {
			t.Error("a call got an answer over a closed connection")
		}
	})
}

// Apache ZooKeeper confuses writes from the old and the new connection if they have the same xid.
func TestXidsAreUniqueAcrossReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		far := make(chan net.Conn, 2)
		d := New(Config{Servers: []string{"a:1"}, Timeout: 10 * time.Second, OnHandshake: func(Handshake) {},
			Dial: func(context.Context, string, string) (net.Conn, error) {
				near, end := net.Pipe()
				far <- end
				return near, nil
			}})
		defer d.Kill()
		last := int32(0)
		for range 2 {
			nc, err := d.Dial("tcp", "a:1", 0)
			if err != nil {
				t.Fatal(err)
			}
			end := <-far
			defer end.Close()
			go func() { _, _ = io.Copy(io.Discard, end) }()
			nc.(*conn).start()
			call := NewCall(1)
			call.Delete("/a", -1)
			if !d.Send(call) || call.xid <= last {
				t.Errorf("xid %d after %d", call.xid, last)
			}
			last = call.xid
		}
	})
}

// The expected bytes follow the client library's request structs.
func TestWritesAreEncodedAsTheLibraryDoes(t *testing.T) {
	c := NewCall(1)
	c.Multi(func() {
		c.Create("/a", []byte("data"), zk.WorldACL(zk.PermAll), zk.FlagSequence)
		c.Set("/b", nil, 3)
		c.Delete("/c", -1)
		c.Check("/d", 4)
	})
	want := "\x00\x00\x00\x00\x00\x00\x00\x0e" +
		"\x00\x00\x00\x01\x00\xff\xff\xff\xff" + "\x00\x00\x00\x02/a" + "\x00\x00\x00\x04data" +
		"\x00\x00\x00\x01\x00\x00\x00\x1f\x00\x00\x00\x05world\x00\x00\x00\x06anyone" + "\x00\x00\x00\x02" +
		"\x00\x00\x00\x05\x00\xff\xff\xff\xff" + "\x00\x00\x00\x02/b" + "\x00\x00\x00\x00" + "\x00\x00\x00\x03" +
		"\x00\x00\x00\x02\x00\xff\xff\xff\xff" + "\x00\x00\x00\x02/c" + "\xff\xff\xff\xff" +
		"\x00\x00\x00\x0d\x00\xff\xff\xff\xff" + "\x00\x00\x00\x02/d" + "\x00\x00\x00\x04" +
		"\xff\xff\xff\xff\x01\xff\xff\xff\xff"
	if got := string(c.frames[4:]); got != want {
		t.Errorf("encoded as\n%q, want\n%q", got, want)
	}
}

func TestResultsOfAMulti(t *testing.T) {
	const none = "\xff\xff\xff\xff"
	for _, tt := range []struct {
		body string
		want []Result
		ok   bool
	}{
		{"\x00\x00\x00\x01\x00" + none + "\x00\x00\x00\x02/a" + "\x00\x00\x00\x02\x00" + none + none + "\x01" + none, []Result{{Path: "/a"}, {}}, true},
		{none + "\x00\x00\x00\x00\x00" + "\xff\xff\xff\x9b" + none + "\x01" + none, []Result{{Code: codeNoNode}}, true},
		{"\x00\x00\x00\x01\x00" + none + "\x00\x00\x00\x02/a", nil, false},
		{"\x00\x00\x00\x63\x00" + none, nil, false},
		{"", nil, false},
	} {
		if got, ok := (Answer{body: []byte(tt.body)}).Results(2); ok != tt.ok || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q: %+v, %v, want %+v", tt.body, got, ok, tt.want)
		}
		for n := range 4 {
			want := tt.ok && n == len(tt.want) && tt.want[0].Code == 0
			if got := (Answer{body: []byte(tt.body)}).AllDone(n); got != want {
				t.Errorf("%q: AllDone(%d) = %v", tt.body, n, got)
			}
		}
	}
}

// Lengths in a reply are validated.
func TestMalformedReplies(t *testing.T) {
	long := answer(5, 0, nil)
	binary.BigEndian.PutUint32(long, maxReply+1)
	short := answer(5, 0, nil)
	binary.BigEndian.PutUint32(short, 15)
	for name, reply := range map[string][]byte{"long": long, "short": short, "unexpected xid": answer(firstXid, 0, nil)} {
		synctest.Test(t, func(t *testing.T) {
			c, far := ready(t)
			go func() { _, _ = far.Write(reply) }()
			if _, err := c.Read(make([]byte, 4)); !errors.Is(err, errMalformed) {
				t.Errorf("%s: read ended with %v", name, err)
			}
		})
	}
	body := answer(5, 0, []byte("data"))[20:]
	binary.BigEndian.PutUint32(body, 1000) // the data's length
	if _, _, ok := (Answer{body: body}).Data(); ok {
		t.Error("Data accepted a truncated reply")
	}
	if _, _, ok := (Answer{body: body}).Children(); ok {
		t.Error("Children accepted a truncated reply")
	}
}

// The library sets one deadline for its own reply, but many call replies can arrive first. Each of
// them renews the deadline.
func TestEachReplyExtendsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := ready(t) // read timeout: 6.7 s
		call := NewCall(4)
		for range 4 {
			call.Read(Exists, "/a", false)
		}
		c.call(call)
		go func() {
			for range 4 {
				time.Sleep(6 * time.Second)
				_, _ = far.Write(answer(call.xid, 0, nil))
			}
		}()
		_ = c.SetReadDeadline(time.Time{})
		_, err := c.Read(make([]byte, 4))
		if !call.Complete() || err == nil {
			t.Errorf("%d answers, %v", len(call.Answers()), err)
		}
	})
}

// The connection fails if the server replies to the library but not to a call.
func TestOverdueCallFailsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := ready(t)
		call := NewCall(1)
		call.Read(Exists, "/a", false)
		c.call(call)
		go func() {
			for err := error(nil); err == nil; time.Sleep(time.Second) {
				_, err = far.Write(answer(1, codeNoNode, nil))
			}
		}()
		began := time.Now()
		_, err := io.Copy(io.Discard, c)
		<-call.Done()
		took := time.Since(began)
		_ = c.Close()
		time.Sleep(2 * time.Second) // lets the writer goroutine exit
		if !errors.Is(err, errOverdue) || took < 20*time.Second || took > 21*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestForgottenWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, far := ready(t)
		changed, created := c.watches.set(dataWatch, "/a"), c.watches.set(creationWatch, "/b")
		call := NewCall(1)
		call.Forget("/a")
		c.call(call)
		go func() { _, _ = c.Read(make([]byte, 4)) }()
		_, _ = far.Write(answer(call.xid, 0, nil))
		<-changed.Fired()
		c.watches.event(zk.EventNodeCreated, "/b")
		<-created.Fired()
		if c.watches.count() != 0 || !changed.Forgotten() || created.Forgotten() {
			t.Errorf("%d watches remain; forgotten = %v, %v, want true, false", c.watches.count(), changed.Forgotten(), created.Forgotten())
		}
	})
}

// Watches must be restored in several requests, because the server rejects an oversized request.
func TestManyWatchesAreRenewedInSeveralRequests(t *testing.T) {
	w := newWatchSet()
	for n := range 3 {
		w.set(watchKind(n), "/"+strings.Repeat("a", maxRenewal/2+n))
	}
	if w.fits("/b") {
		t.Error("another watch fits beyond the limit")
	}
	requests := 0
	for b := w.renewal(1); len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
		requests++
	}
	if requests != 3 {
		t.Errorf("%d requests", requests)
	}
}
