package tcp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A dropped frame must close the connection, because the ensemble retransmits frames after a
// reconnect. Raft retransmits its own messages.
func TestDroppedFrameClosesConnection(t *testing.T) {
	q := newQueue()
	q.put(outgoing{message: &pb.Message{}, size: queueBytes})
	q.put(outgoing{message: &pb.Message{}, size: 1})
	if items, short := q.take(nil); len(items) != 1 || short {
		t.Errorf("got %d messages, dropped %t, want 1, false", len(items), short)
	}
	q.put(outgoing{frame: []byte("first"), size: queueBytes})
	q.put(outgoing{frame: []byte("second"), size: 1})
	near, far := net.Pipe()
	defer far.Close()
	ended := make(chan error, 1)
	go func() {
		defer near.Close()
		ended <- pump(context.Background(), &conn{Conn: near}, q)
	}()
	b, err := readRecord(far, func(int64) bool { return true })
	if err != nil || string(b) != "first" {
		t.Errorf("got first record %q, %v", b, err)
	}
	if err := <-ended; !errors.Is(err, errDropped) {
		t.Errorf("pump returned %v", err)
	}
	if _, short := q.take(nil); short {
		t.Error("the dropped flag was not reset")
	}
}

// A limitedSocket accepts a limited number of bytes without blocking.
type limitedSocket struct {
	bytes.Buffer
	room int
}

func (s *limitedSocket) TryWrite(b []byte) int {
	n, _ := s.Write(b[:min(len(b), s.room)])
	s.room -= n
	return n
}

// The socket fills up at every possible position of a direct write.
func TestDirectWritesKeepRecordsWholeAndInOrder(t *testing.T) {
	frames := []outgoing{{frame: []byte("one")}, {frame: []byte("two")}, {frame: []byte("large"), size: maxDirectBytes + 1}, {frame: []byte("four")}}
	const direct = 2 * (recordHeader + 3)
	for room := range 2 * direct {
		socket, q := &limitedSocket{room: room}, newQueue()
		q.attach(socket)
		for _, o := range frames {
			q.put(o)
		}
		if socket.Len() != min(room, direct) || len(q.wake) == 0 {
			t.Fatalf("room for %d bytes: %d written directly, %d wake-ups", room, socket.Len(), len(q.wake))
		}
		if err := q.flush(bufio.NewWriter(socket), false); err != nil {
			t.Fatal(err)
		}
		for _, o := range frames {
			if b, err := readRecord(socket, func(int64) bool { return true }); err != nil || !bytes.Equal(b, o.frame) {
				t.Fatalf("room for %d bytes: got %q, %v, want %q", room, b, err, o.frame)
			}
		}
	}
}

func TestPartialRecordDoesNotReachTheNextConnection(t *testing.T) {
	q, next := newQueue(), &limitedSocket{room: 100}
	q.attach(&limitedSocket{room: 3})
	q.put(outgoing{frame: []byte("lost")})
	q.attach(next)
	q.put(outgoing{frame: []byte("next")})
	if b, err := readRecord(next, func(int64) bool { return true }); err != nil || string(b) != "next" {
		t.Errorf("got %q, %v", b, err)
	}
}
