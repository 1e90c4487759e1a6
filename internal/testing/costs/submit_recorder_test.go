package costs

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
)

// networkDelay is the virtual time that a request takes to reach the server. It makes concurrent transactions overlap,
// however the goroutines are scheduled.
const networkDelay = 500 * time.Microsecond

const maxFrame = 16 << 20

// A submitRecorder relays connections to the server, and records the outcomes of the writes of submits. These are the
// transactions that create a task, and the single set requests of clients, which precede the reuse of a key in 1.5.0.
type submitRecorder struct {
	server func(ctx context.Context, network, addr string) (net.Conn, error)
	relays sync.WaitGroup

	mu        sync.Mutex
	committed int      // the transactions that created tasks
	rejected  []string // the operation that failed, and its error
}

// take returns the outcomes since the previous call.
func (s *submitRecorder) take() (committed int, rejected []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	committed, rejected = s.committed, s.rejected
	s.committed, s.rejected = 0, nil
	return committed, rejected
}

// dialAsClient is the dial function of API servers and direct clients.
func (s *submitRecorder) dialAsClient(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.dial(ctx, network, addr, true)
}

// dialAsMaster is the dial function of masters, whose single set requests do not belong to submits.
func (s *submitRecorder) dialAsMaster(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.dial(ctx, network, addr, false)
}

func (s *submitRecorder) dial(ctx context.Context, network, addr string, recordsSets bool) (net.Conn, error) {
	server, err := s.server(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	var pending sync.Map // the operations of each unanswered write, by xid
	s.relay(far, server, networkDelay, func(d *wire.Decoder) {
		var header wire.RequestHeader
		header.Decode(d)
		switch {
		case header.Op == wire.OpMulti:
			var multi wire.MultiRequest
			multi.Decode(d)
			if slices.ContainsFunc(multi.Ops, createsTask) {
				pending.Store(header.Xid, multi.Ops)
			}
		case header.Op == wire.OpSetData && recordsSets:
			var set wire.SetDataRequest
			set.Decode(d)
			pending.Store(header.Xid, []wire.MultiOp{{Op: header.Op, Request: &set}})
		}
	})
	s.relay(server, far, 0, func(d *wire.Decoder) {
		var header wire.ReplyHeader
		header.Decode(d)
		if ops, ok := pending.LoadAndDelete(header.Xid); ok {
			s.record(ops.([]wire.MultiOp), header.Err, d)
		}
	})
	return near, nil
}

// relay forwards each frame after a delay, until a connection closes. It inspects all frames but the handshake.
func (s *submitRecorder) relay(from, to net.Conn, delay time.Duration, inspect func(*wire.Decoder)) {
	type delayed struct {
		frame []byte
		due   time.Time
	}
	inFlight := make(chan delayed, 1000)
	s.relays.Go(func() {
		defer close(inFlight)
		for isHandshake := true; ; isHandshake = false {
			frame, err := wire.ReadFrame(from, nil, maxFrame)
			if err != nil {
				return
			}
			if !isHandshake {
				inspect(new(wire.NewDecoder(frame)))
			}
			b, start := wire.BeginFrame(nil)
			inFlight <- delayed{wire.EndFrame(append(b, frame...), start), time.Now().Add(delay)}
		}
	})
	s.relays.Go(func() {
		defer to.Close()
		for next := range inFlight {
			time.Sleep(time.Until(next.due))
			_, _ = to.Write(next.frame) // A closed connection also ends the opposite relay.
		}
	})
}

func createsTask(op wire.MultiOp) bool {
	create, ok := op.Request.(*wire.CreateRequest)
	return ok && create.Path == task.TasksPath+"/task-"
}

func (s *submitRecorder) record(ops []wire.MultiOp, code wire.Code, reply *wire.Decoder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if code != wire.OK {
		s.rejected = append(s.rejected, fmt.Sprintf("%s: %v", describe(ops[0]), code))
		return
	}
	if !slices.ContainsFunc(ops, createsTask) {
		return
	}
	var response wire.MultiResponse
	response.Decode(reply)
	for i, result := range response.Results {
		if result.Err() != wire.OK {
			s.rejected = append(s.rejected, fmt.Sprintf("%s: %v", describe(ops[i]), result.Err()))
			return
		}
	}
	s.committed++
}

func describe(op wire.MultiOp) string {
	switch r := op.Request.(type) {
	case *wire.CreateRequest:
		return "create " + r.Path
	case *wire.DeleteRequest:
		return "delete " + r.Path
	case *wire.SetDataRequest:
		return "set " + r.Path
	case *wire.CheckRequest:
		return "check " + r.Path
	}
	return op.Op.String()
}
