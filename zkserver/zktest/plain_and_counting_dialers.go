package zktest

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"net"
	"sync"

	"github.com/mwqueue/mw/zkserver/wire"
)

// Plain wraps a dial function and hides mw's protocol extensions from the client, which then treats
// the server as Apache ZooKeeper. If dial is nil, Plain uses TCP.
func Plain(dial func(ctx context.Context, network, addr string) (net.Conn, error)) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return plainConn{conn}, nil
	}
}

// A plainConn hides mw's protocol extensions. Clients detect them by checking for the znode
// /zookeeper/mw, so a plainConn rewrites that path to one that does not exist.
type plainConn struct{ net.Conn }

func (c plainConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(b, []byte("/zookeeper/mw"), []byte("/zookeeper/no")))
}

// A Tally counts a client's requests by operation. The zero value is ready to use.
//
//	var requests zktest.Tally
//	cfg.Dial = requests.Through(cfg.Dial)
type Tally struct {
	mu sync.Mutex // protects the field below
	n  map[wire.Op]int
}

// Counts returns the request counts since the previous call, excluding pings.
func (t *Tally) Counts() map[wire.Op]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := maps.Clone(t.n)
	clear(t.n)
	delete(counts, wire.OpPing)
	return counts
}

// Through wraps a dial function, so that t counts the requests on the dialed connections.
func (t *Tally) Through(dial func(ctx context.Context, network, addr string) (net.Conn, error)) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &talliedConn{Conn: conn, tally: t}, nil
	}
}

type talliedConn struct {
	net.Conn
	tally  *Tally
	frames []byte // buffered start of an incomplete frame
	opened bool   // the handshake frame, which has no opcode, has been skipped
}

func (c *talliedConn) Write(b []byte) (int, error) {
	c.frames = append(c.frames, b...)
	for len(c.frames) >= 12 {
		size := 4 + int(binary.BigEndian.Uint32(c.frames))
		if len(c.frames) < size {
			break
		}
		if c.opened {
			c.tally.add(wire.Op(binary.BigEndian.Uint32(c.frames[8:])))
		}
		c.opened, c.frames = true, c.frames[size:]
	}
	return c.Conn.Write(b)
}

func (t *Tally) add(op wire.Op) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.n == nil {
		t.n = make(map[wire.Op]int)
	}
	t.n[op]++
}
