package tcp_test

import (
	"errors"
	"io"
	"testing"
	"time"
)

// A power loss or an unplugged cable does not close connections. Without keepalives, an idle member
// would never detect the failure, and a member that is sending would detect it only after 15
// minutes.
func TestConnectionWithoutKeepalivesIsClosed(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		in, _ := p.process(t, 2, 11)
		go io.Copy(io.Discard, in)
		out := p.acceptStream(t, 2)
		began := time.Now()
		if _, err := io.Copy(io.Discard, out); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took < 5*time.Second || took > 15*time.Second {
			t.Errorf("the outgoing connection lasted %v", took)
		}
		time.Sleep(5 * time.Second)
		if _, err := in.Write(record([]byte("x"))); err == nil {
			t.Error("the incoming connection is still open")
		}
	})
}

func TestKeepalivesKeepIdleConnectionOpen(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		in, _ := p.process(t, 2, 11)
		out := p.acceptStream(t, 2)
		for range 30 {
			in.Write(record(nil))
			out.Write([]byte{0xff})
			expect(t, out, record(nil))
			expect(t, in, []byte{0xff})
		}
		in.Write(record([]byte("here")))
		p.got.wait(t, "the frame", func() bool { return len(p.got.frames) == 1 })
		p.SendFrame(2, []byte("there"))
		expect(t, out, record([]byte("there")))
	})
}

// A write may time out only if it makes no progress. Regression test: a single deadline covered the
// whole send queue, regardless of its size.
func TestALargeFrameGetsThroughASlowLink(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		out := p.acceptStream(t, 2)
		large := make([]byte, 4<<20)
		p.SendFrame(2, large)
		began := time.Now()
		got, want := 0, len(record(large))
		for b := make([]byte, 64<<10); got < want; {
			n, err := out.Read(b)
			if err != nil {
				t.Fatalf("after %d bytes: %v", got, err)
			}
			got += n
			time.Sleep(time.Duration(n) * time.Second / (100 << 10)) // 100 KiB/s
			out.SetWriteDeadline(time.Now().Add(time.Second))
			out.Write([]byte{0xff})
		}
		if took := time.Since(began); took < 30*time.Second {
			t.Errorf("took %v, which proves nothing", took)
		}
	})
}

// A suspended process does not read. The connection to such a process is closed after the write
// timeout, or immediately when the transport stops.
func TestBlockedWriteTimesOut(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		out := p.acceptStream(t, 2)
		p.SendFrame(2, make([]byte, 1<<20))
		time.Sleep(20 * time.Second)
		if _, err := out.Write([]byte{0xff}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the connection is open: %v", err)
		}
		again := p.acceptStream(t, 2)
		defer again.Close()
		p.SendFrame(2, make([]byte, 1<<20)) // the test ends during this write
	})
}
