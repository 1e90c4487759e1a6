package tcp

import (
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
