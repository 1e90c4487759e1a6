package tcp_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/zkserver/zktest"
)

// A link is one host's simulated uplink in a synctest bubble. All connections from that host share
// it. It carries packets in order at a limited rate, and queues them like a router.
type link struct {
	rate    int
	packets chan packet
}

type packet struct {
	b  []byte
	to *receiveBuffer
}

const (
	packetBytes = 4 << 10
	linkQueue   = 4 << 20
)

func newLink(ctx context.Context, rate int) *link {
	r := &link{rate: rate, packets: make(chan packet, linkQueue/packetBytes)}
	go func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case p := <-r.packets:
				time.Sleep(time.Duration(float64(len(p.b)) / float64(r.rate) * float64(time.Second)))
				p.to.put(p.b)
			}
		}
	}()
	return r
}

// A receiveBuffer holds the delivered bytes for one direction of a connection.
type receiveBuffer struct {
	mu   sync.Mutex // protects b
	b    []byte
	wake chan struct{}
}

func (l *receiveBuffer) put(b []byte) {
	l.mu.Lock()
	l.b = append(l.b, b...)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// carry forwards data from one connection to another over the link.
func (r *link) carry(ctx context.Context, from, to net.Conn, count func(int)) {
	l := &receiveBuffer{wake: make(chan struct{}, 1)}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-l.wake:
			}
			l.mu.Lock()
			b := l.b
			l.b = nil
			l.mu.Unlock()
			if _, err := to.Write(b); err != nil {
				from.Close()
			}
		}
	}()
	for {
		b := make([]byte, packetBytes)
		n, err := from.Read(b)
		if err != nil {
			to.Close()
			return
		}
		count(n)
		select {
		case r.packets <- packet{b[:n], l}:
		case <-ctx.Done():
			return
		}
	}
}

// A network is a set of simulated hosts, each with its own link.
type network struct {
	ctx       context.Context
	links     []*link
	listeners []*zktest.Listener

	mu      sync.Mutex // protects the fields below
	conns   map[net.Conn][2]int
	carried map[[2]int]int // bytes sent, by source and destination
}

func newNetwork(ctx context.Context, machines, rate int) *network {
	w := &network{ctx: ctx, conns: map[net.Conn][2]int{}, carried: map[[2]int]int{}}
	for range machines {
		w.links = append(w.links, newLink(ctx, rate))
		w.listeners = append(w.listeners, zktest.NewListener())
	}
	return w
}

// dial connects two machines.
func (w *network) dial(ctx context.Context, from, to int) (net.Conn, error) {
	far, err := w.listeners[to].Dial(ctx, "tcp", fmt.Sprint(to))
	if err != nil {
		return nil, err
	}
	near, end := net.Pipe()
	w.mu.Lock()
	w.conns[end], w.conns[far] = [2]int{from, to}, [2]int{from, to}
	w.mu.Unlock()
	ctx, cancel := context.WithCancel(w.ctx)
	count := func(a, b int) func(int) {
		return func(n int) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.carried[[2]int{a, b}] += n
		}
	}
	go func() {
		defer cancel()
		w.links[from].carry(ctx, end, far, count(from, to))
	}()
	go func() {
		defer cancel()
		w.links[to].carry(ctx, far, end, count(to, from))
	}()
	context.AfterFunc(ctx, func() {
		end.Close()
		far.Close()
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.conns, end)
		delete(w.conns, far)
	})
	return near, nil
}

// cut closes all connections of a machine.
func (w *network) cut(machine int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c, ends := range w.conns {
		if slices.Contains(ends[:], machine) {
			c.Close()
		}
	}
}

func (w *network) bytes(from, to int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.carried[[2]int{from, to}]
}
