package tcp_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/tcp"
)

// process connects as member 2 with the given process ID. It returns the connection and the refusal
// text, if any.
func (p *harness) process(t *testing.T, stream byte, processID uint64) (c net.Conn, refused string) {
	t.Helper()
	c, _ = p.connect(t, hello(4, 4, stream, 2, 1))
	return c, sendProcessID(t, c, processID)
}

// sendProcessID completes the handshake with the given process ID, and returns the refusal text, if
// any.
func sendProcessID(t *testing.T, c net.Conn, processID uint64) (refused string) {
	t.Helper()
	c.SetDeadline(time.Now().Add(time.Minute))
	defer c.SetDeadline(time.Time{})
	b := binary.BigEndian.AppendUint64(nil, processID)
	c.Write(binary.BigEndian.AppendUint32(b, checksum(b)))
	head := make([]byte, 1+2)
	if _, err := io.ReadFull(c, head); err != nil {
		t.Fatal(err)
	}
	why := make([]byte, int(binary.BigEndian.Uint16(head[1:]))+4)
	if _, err := io.ReadFull(c, why); err != nil {
		t.Fatal(err)
	}
	return string(why[:len(why)-4])
}

// Regression test: a process with a copy of a data directory silently took over the original
// member's connections.
func TestDuplicateProcessIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		first, _ := p.process(t, 2, 11)
		go io.Copy(io.Discard, first)
		for _, stream := range []byte{1, 2, 3} {
			c, refused := p.process(t, stream, 12)
			if !strings.Contains(refused, "is already running") {
				t.Errorf("stream %d of another process is refused with %q", stream, refused)
			}
			c.Close()
		}
		first.Write(record([]byte("here")))
		p.got.wait(t, "the frame", func() bool { return len(p.got.frames) == 1 })
		if again, refused := p.process(t, 2, 11); refused != "" {
			t.Errorf("the same process is refused: %s", refused)
		} else {
			again.Close()
		}
	})
}

func TestRestartedProcessIsAcceptedImmediately(t *testing.T) {
	inBubble(t, func(t *testing.T, p *harness) {
		first, _ := p.process(t, 2, 11)
		first.Close()
		began := time.Now()
		second, refused := p.process(t, 1, 12)
		if took := time.Since(began); refused != "" || took > 0 {
			t.Errorf("after an exit, the next process waited %v: %q", took, refused)
		}
		// A rebooted host resets the connection when it next receives data.
		go func() {
			io.ReadFull(second, make([]byte, 1))
			second.Close()
		}()
		began = time.Now()
		third, refused := p.process(t, 2, 13)
		if took := time.Since(began); refused != "" || took > 0 {
			t.Errorf("after a reboot, the next process waited %v: %q", took, refused)
		}
		go io.Copy(io.Discard, third)
		time.Sleep(5 * time.Second) // the third process sends no keepalives during this time
		began = time.Now()
		fourth, refused := p.process(t, 1, 14)
		if took := time.Since(began); refused != "" || took > 0 {
			t.Errorf("after an idle timeout, the next process waited %v: %q", took, refused)
		}
		go io.Copy(io.Discard, fourth)
		if _, err := third.Write(record(nil)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the old process is still connected: %v", err)
		}
		if _, refused = p.process(t, 2, 13); refused == "" {
			t.Error("the old process displaced its successor")
		}
	})
}

func TestASecondProcessOfAMemberIsLoggedOnBothSides(t *testing.T) {
	t.Parallel()
	p := start(t, nil)
	p.logs[1].wait(t, "member reached")
	p.logs[0].wait(t, "member reached")
	p.ends[0].SendFrame(2, []byte("x"))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	out := &logBuffer{}
	copied, err := tcp.New(tcp.Config{Number: 1, Members: p.members, Listener: l, Log: zerolog.New(out)})
	if err != nil {
		t.Fatal(err)
	}
	r := newReceiver(1)
	r.credentials.Address = l.Addr().String()
	run(t, copied, r)
	for _, log := range []*logBuffer{out, p.logs[1]} {
		log.wait(t, "member 1 is already running on 127.0.0.1")
		log.wait(t, l.Addr().String())
	}
}
