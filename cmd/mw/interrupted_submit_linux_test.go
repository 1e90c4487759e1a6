package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A signal arrives after the server has applied a write of the submit, but before the client has its reply.
func TestSignalDuringSubmitLeavesNoTask(t *testing.T) {
	t.Parallel()
	const workflow = " --file - <<END\nversion: 2\ntasks: {a: {run: sleep 3600}, b: {run: sleep 3600, each: [x], after: a}}\nEND"
	tests := []struct {
		name, line string
		writes     int
	}{
		{"task", "submit $JOB", 1},
		{"numbered array", "submit --array 1-1 $JOB", 1},
		{"array with values", "each $JOB ::: a", 2},
		{"workflow", "submit" + workflow, 5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			queue := startSignalQueue(t)
			before := queue.unfinished(t)
			for n := 1; n <= tt.writes; n++ {
				proxy := startLossyProxy(t, strings.TrimPrefix(queue.env[0], "MW_SERVERS="), n)
				p := queue.start(t, signalRow{line: tt.line, does: runs}, "export MW_SERVERS="+proxy.addr+"; ")
				p.await(fmt.Sprint("write ", n), func() bool { return proxy.stalled.Load() != nil || p.hasExited() })
				p.stop(syscall.SIGTERM)
				if conn := proxy.stalled.Load(); conn != nil {
					(*conn).Close()
				}
				p.expect(fmt.Sprint("SIGTERM during write ", n), "exit status 143")
				p.await("the tasks to be cancelled", func() bool { return queue.unfinished(t) == before })
			}
		})
	}
}

// unfinished returns the IDs of the unfinished tasks.
func (q *signalQueue) unfinished(t *testing.T) string {
	p := q.prepare(t, signalRow{line: "ps -o id --state waiting,held,assigned,cancelling", does: watches}, "")
	ids, err := p.cmd.Output()
	if err != nil || len(ids) == 0 { // The queue has tasks that never finish.
		t.Fatalf("mw ps printed %q: %v", ids, err)
	}
	return string(ids)
}

// A lossyProxy forwards ZooKeeper connections, but drops the reply to one write.
type lossyProxy struct {
	addr      string
	remaining atomic.Int32             // counts the writes down
	stalled   atomic.Pointer[net.Conn] // the client's connection, once it has lost the reply
}

// startLossyProxy returns a proxy that drops the reply to the nth multi request.
func startLossyProxy(t *testing.T, server string, n int) *lossyProxy {
	l, err := net.Listen("tcp", "127.0.83.1:0") // See listenMutely.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	p := &lossyProxy{addr: l.Addr().String()}
	p.remaining.Store(int32(n))
	go func() {
		for {
			front, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(front, server)
		}
	}()
	return p
}

func (p *lossyProxy) serve(front net.Conn, server string) {
	defer front.Close()
	back, err := net.Dial("tcp", server)
	if err != nil {
		return
	}
	defer back.Close()
	var lostXID atomic.Uint32
	go copyFrames(front, back, func(reply []byte) bool {
		if xid := lostXID.Load(); xid != 0 && xid == binary.BigEndian.Uint32(reply) {
			p.stalled.Store(&front)
			return false
		}
		return true
	})
	copyFrames(back, front, func(request []byte) bool {
		if binary.BigEndian.Uint32(request[4:]) == uint32(wire.OpMulti) && p.remaining.Add(-1) == 0 {
			lostXID.Store(binary.BigEndian.Uint32(request))
		}
		return true
	})
}

// copyFrames copies length-prefixed frames until a connection fails or the accept function returns false.
func copyFrames(to io.Writer, from io.Reader, accept func(body []byte) bool) {
	for {
		length := make([]byte, 4)
		if _, err := io.ReadFull(from, length); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(length))
		if _, err := io.ReadFull(from, body); err != nil || !accept(body) {
			return
		}
		if _, err := to.Write(append(length, body...)); err != nil {
			return
		}
	}
}
