package zkconn

import (
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

func TestPingIsDroppedOnlyAfterRecentReply(t *testing.T) {
	const timeout = 40 * time.Second
	for _, tt := range []struct {
		name     string
		requests []int32       // their xids
		reply    int32         // the xid of the only reply
		age      time.Duration // of that reply
		sent     bool
	}{
		{"recent probe", []int32{1}, 1, time.Second, false},
		{"slowest probes", []int32{1}, 1, timeout / 4, false},
		{"overdue probe", []int32{1}, 1, timeout * 3 / 10, true},
		{"unanswered probe", []int32{1, 2}, 1, time.Second, true},
		{"recent ping", nil, wire.XidPing, time.Second, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, server, _ := connected(t)
				c.done, c.sent = true, time.Now()
				c.maxWait.Store(int64(readTimeout(timeout)))
				expect := func(want []byte) {
					t.Helper()
					got := make([]byte, len(want))
					if _, err := io.ReadFull(server, got); err != nil || !slices.Equal(got, want) {
						t.Fatalf("the server received %q, %v, want %q", got, err, want)
					}
				}
				for _, xid := range tt.requests {
					_, _ = c.Write(frame(xid, int32(wire.OpSync)))
					expect(frame(xid, int32(wire.OpSync)))
				}
				reply := (&wire.ReplyHeader{Xid: tt.reply}).Append(binary.BigEndian.AppendUint32(nil, replyHeaderSize))
				go func() { _, _ = server.Write(reply) }()
				if _, err := io.ReadFull(c, make([]byte, len(reply))); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tt.age)

				ping, next := frame(wire.XidPing, int32(wire.OpPing)), frame(3, int32(wire.OpSync))
				_, _ = c.Write(ping)
				_, _ = c.Write(next)
				if tt.sent {
					expect(ping)
				}
				expect(next)
			})
		})
	}
}
