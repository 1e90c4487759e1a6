package tcp_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/tcp"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A receiver records everything that arrives.
type receiver struct {
	credentials ensemble.Credentials
	refuse      error

	mu       sync.Mutex
	frames   []string
	messages []*pb.Message
	snapshot []byte
	part     ensemble.Part
	broken   error
	failWith error
	gone     []int
	reached  []int
	removed  []int
	changed  chan struct{}
}

func newReceiver(number int) *receiver {
	return &receiver{credentials: ensemble.Credentials{Number: number, Cluster: 7, Directory: uint64(number)}, changed: make(chan struct{}, 1)}
}

func (r *receiver) note(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

func (r *receiver) ReceiveRaft(from ensemble.Credentials, m *pb.Message) {
	r.note(func() { r.messages = append(r.messages, m) })
}

func (r *receiver) ReceiveFrame(from ensemble.Credentials, frame []byte) {
	r.note(func() { r.frames = append(r.frames, fmt.Sprintf("%d: %s", from.Number, frame)) })
}

func (r *receiver) ReceiveRemoved(from int, why string) {
	r.note(func() { r.removed = append(r.removed, from) })
}

func (r *receiver) ReceiveGone(from int) { r.note(func() { r.gone = append(r.gone, from) }) }

func (r *receiver) ReceiveReached(from int) {
	r.note(func() { r.reached = append(r.reached, from) })
}

func (r *receiver) ReceiveSnapshot(from ensemble.Credentials, in io.Reader) error {
	b, err := io.ReadAll(in)
	r.note(func() { r.snapshot, r.broken = b, err })
	if err != nil {
		return err
	}
	return r.failWith
}

func (r *receiver) Part(ensemble.Credentials) ensemble.Part { return r.part }

func (r *receiver) Credentials() ensemble.Credentials { return r.credentials }

// Judge refuses every peer if the refuse field is set.
func (r *receiver) Judge(c ensemble.Credentials) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refuse
}

func (r *receiver) Admit(c ensemble.Credentials) (func(), error) { return func() {}, r.Judge(c) }

// wait blocks until the done function returns true. That function is called with the lock held.
func (r *receiver) wait(t *testing.T, what string, done func() bool) {
	t.Helper()
	deadline := time.After(2 * time.Minute)
	for {
		r.mu.Lock()
		ok := done()
		r.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-r.changed:
		case <-deadline:
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// logBuffer captures log output and lets a test wait for a message.
type logBuffer struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(p)
}

func (l *logBuffer) wait(t *testing.T, text string) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		l.mu.Lock()
		got := l.all.String()
		l.mu.Unlock()
		if strings.Contains(got, text) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the log does not contain %q: %s", text, got)
		}
		<-time.After(5 * time.Millisecond)
	}
}

// A pair is two members and their transports.
type pair struct {
	members []ensemble.Member
	ends    []*tcp.Transport
	got     []*receiver
	logs    []*logBuffer
}

// start runs the transports of two members until the test ends.
func start(t *testing.T, change func(number int, c *tcp.Config, r *receiver)) *pair {
	t.Helper()
	p := &pair{}
	var listeners []net.Listener
	for i := range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners = append(listeners, l)
		p.members = append(p.members, ensemble.Member{Number: i + 1, Address: l.Addr().String()})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait() })
	for i, l := range listeners {
		out, r := &logBuffer{}, newReceiver(i+1)
		cfg := tcp.Config{Number: i + 1, Members: slices.Clone(p.members), Listener: l, Log: zerolog.New(out)}
		if change != nil {
			change(i+1, &cfg, r)
		}
		tr, err := tcp.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		p.ends, p.got, p.logs = append(p.ends, tr), append(p.got, r), append(p.logs, out)
		wg.Go(func() {
			if err := tr.Run(ctx, r); err != nil {
				t.Error(err)
			}
		})
	}
	return p
}

// sends returns a callback for SendSnapshot that always provides r as the snapshot.
func sends(r io.Reader) func(ensemble.Part) (io.ReadCloser, error) {
	return func(ensemble.Part) (io.ReadCloser, error) { return io.NopCloser(r), nil }
}

// run runs a transport until the test ends.
func run(t *testing.T, tr *tcp.Transport, r *receiver) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait() })
	wg.Go(func() {
		if err := tr.Run(ctx, r); err != nil {
			t.Error(err)
		}
	})
}

// answer returns the acceptor's encoded reply to a hello.
func answer(version byte) []byte {
	b := append([]byte("mwpeer\r\n"), 0, version, 0, 0)
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

// inBubble runs member 1's transport in a synctest bubble. The test acts as member 2.
func inBubble(t *testing.T, test func(t *testing.T, p *harness)) {
	synctest.Test(t, func(t *testing.T) {
		p := &harness{here: zktest.NewListener(), there: zktest.NewListener(), got: newReceiver(1)}
		var err error
		p.Transport, err = tcp.New(tcp.Config{
			Number: 1, Members: []ensemble.Member{{Number: 1}, {Number: 2, Address: "zk2:2888"}}, Listener: p.here,
			Dial: func(ctx context.Context, _ ensemble.Member) (net.Conn, error) { return p.there.Dial(ctx, "tcp", "") },
		})
		if err != nil {
			t.Fatal(err)
		}
		run(t, p.Transport, p.got)
		test(t, p)
	})
}

// A harness holds member 1's transport, and the listeners that let a test act as member 2.
type harness struct {
	*tcp.Transport
	here, there *zktest.Listener
	got         *receiver
}

// connect dials member 1 and sends a hello. It returns the connection and the reply.
func (p *harness) connect(t *testing.T, hello []byte) (net.Conn, []byte) {
	t.Helper()
	c, err := p.here.Dial(t.Context(), "tcp", "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(hello); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, len(answer(0)))
	if _, err := io.ReadFull(c, b); err != nil {
		t.Fatal(err)
	}
	return c, b
}

// acceptStream accepts member 1's next connection for a stream, and completes the handshake.
func (p *harness) acceptStream(t *testing.T, stream byte) net.Conn {
	t.Helper()
	for {
		c, err := p.there.Accept()
		if err != nil {
			t.Fatal(err)
		}
		h := make([]byte, 8+2+1+4+4+4*8+2+4)
		if _, err := io.ReadFull(c, h); err != nil {
			t.Fatal(err)
		}
		if h[8] != 4 || h[9] != 4 {
			t.Errorf("got versions %d to %d, want 4 to 4", h[8], h[9])
		}
		if h[10] != stream {
			defer c.Close() // closing it earlier would cause a redial
			continue
		}
		c.Write(answer(4))
		if _, err := io.ReadFull(c, make([]byte, 8+4)); err != nil { // the process ID
			t.Fatal(err)
		}
		yes := []byte{0, 0, 0}
		c.Write(binary.BigEndian.AppendUint32(yes, checksum(yes)))
		return c
	}
}

func expect(t *testing.T, c net.Conn, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func record(payload []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(payload)))
	b = binary.BigEndian.AppendUint32(b, checksum(payload))
	return append(b, payload...)
}
