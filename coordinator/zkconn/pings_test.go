package zkconn

import (
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

func TestPingIsDroppedOnlyAfterRecentReply(t *testing.T) {
	const timeout = 40 * time.Second
	for _, tt := range []struct {
		name    string
		xid     int32         // of the latest reply
		age     time.Duration // of that reply
		stalled bool          // a newer request has no reply
		sent    bool
	}{
		{"recent probe", 1, time.Second, false, false},
		{"slowest probes", 1, timeout / 4, false, false},
		{"overdue probe", 1, timeout * 3 / 10, false, true},
		{"unanswered probe", 1, time.Second, true, true},
		{"recent ping", wire.XidPing, time.Second, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, server, _ := connected(t)
				c.done, c.sent = true, time.Now()
				c.maxWait.Store(int64(readTimeout(timeout)))
				reply := (&wire.ReplyHeader{Xid: tt.xid}).Append(binary.BigEndian.AppendUint32(nil, replyHeaderSize))
				go func() { _, _ = server.Write(reply) }()
				if _, err := io.ReadFull(c, make([]byte, len(reply))); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tt.age)

				ping, request := frame(wire.XidPing, int32(wire.OpPing)), frame(2, int32(wire.OpSync))
				want := string(request)
				if tt.sent {
					want = string(ping) + want
				}
				if tt.stalled {
					want = string(request) + want
					_, _ = c.Write(request)
				}
				_, _ = c.Write(ping)
				_, _ = c.Write(request)
				got := make([]byte, len(want))
				if _, err := io.ReadFull(server, got); err != nil || string(got) != want {
					t.Errorf("the server received %q, %v, want %q", got, err, want)
				}
			})
		})
	}
}
