// Package faultproxy injects faults at chosen writes of a ZooKeeper client or an HTTP client.
// It works in real and in virtual time.
package faultproxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Fault is the fate of one write. The zero value closes the connection instead of forwarding the write.
type Fault struct {
	Applied bool   // the server applies the write first, but the reply is withheld
	Then    func() // if set, runs before the client notices the fault

	// Pause, if positive, freezes a ZooKeeper connection instead of closing it. The write or its reply arrives late.
	Pause time.Duration
}

// applyTime is the time that a server gets to apply a write. Short tasks also finish in that time.
const applyTime = 100 * time.Millisecond

const maxFrame = 16 << 20

// A ZooKeeper relays the connections of one process to a server. Set its fields before the first call.
type ZooKeeper struct {
	Server func(ctx context.Context, network, addr string) (net.Conn, error)

	// FaultAt is called for each request that writes. It returns nil to forward the request.
	FaultAt func([]Change) *Fault

	mu       sync.Mutex
	isDown   bool
	conns    []net.Conn
	sessions []int64
	relays   sync.WaitGroup
}

// Dial is the process's dial function.
func (z *ZooKeeper) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	server, err := z.Server(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.isDown {
		server.Close()
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	z.conns = append(z.conns, far, server)
	r := &relay{proxy: z, client: far, server: server}
	z.relays.Go(r.forwardRequests)
	z.relays.Go(r.forwardReplies)
	return near, nil
}

// Disconnect closes all connections, and refuses new connections until [ZooKeeper.Reconnect].
func (z *ZooKeeper) Disconnect() {
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, c := range z.conns {
		c.Close()
	}
	z.isDown, z.conns = true, nil
}

// Reconnect accepts connections again.
func (z *ZooKeeper) Reconnect() {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.isDown = false
}

// Close disconnects the process, and waits for the proxy's goroutines. [Fault].Then must not call it.
func (z *ZooKeeper) Close() {
	z.Disconnect()
	z.relays.Wait()
}

// Sessions returns the IDs of all sessions that the process has opened.
func (z *ZooKeeper) Sessions() []int64 {
	z.mu.Lock()
	defer z.mu.Unlock()
	return slices.Clone(z.sessions)
}

func (z *ZooKeeper) recordSession(handshake []byte) {
	var response wire.ConnectResponse
	d := wire.NewDecoder(handshake)
	response.Decode(&d)
	z.mu.Lock()
	defer z.mu.Unlock()
	if id := int64(response.SessionID); id != 0 && !slices.Contains(z.sessions, id) {
		z.sessions = append(z.sessions, id)
	}
}

// A relay is one connection through the proxy.
type relay struct {
	proxy          *ZooKeeper
	client, server net.Conn
	unmuted        atomic.Pointer[chan struct{}] // closed when replies may flow again; nil before the first fault
}

func (r *relay) forwardRequests() {
	defer r.server.Close()
	for isHandshake := true; ; isHandshake = false {
		frame, err := wire.ReadFrame(r.client, nil, maxFrame)
		if err != nil {
			return
		}
		var fault *Fault
		if !isHandshake {
			if changes := changesOf(frame); len(changes) > 0 {
				fault = r.proxy.FaultAt(changes)
			}
		}
		if fault != nil {
			r.inject(*fault, frame)
		} else if writeFrame(r.server, frame) != nil {
			return
		}
	}
}

// inject applies a fault to a request. It ignores write errors, which also end forwardReplies.
func (r *relay) inject(f Fault, request []byte) {
	unmuted := make(chan struct{})
	r.unmuted.Store(&unmuted)
	defer close(unmuted)
	if f.Applied {
		_ = writeFrame(r.server, request)
		time.Sleep(applyTime)
	}
	if f.Then != nil {
		f.Then()
	}
	if f.Pause <= 0 {
		r.client.Close()
		return
	}
	time.Sleep(f.Pause)
	if !f.Applied {
		_ = writeFrame(r.server, request)
	}
}

func (r *relay) forwardReplies() {
	defer r.client.Close()
	for isHandshake := true; ; isHandshake = false {
		frame, err := wire.ReadFrame(r.server, nil, maxFrame)
		if err != nil {
			return
		}
		if isHandshake {
			r.proxy.recordSession(frame)
		}
		if unmuted := r.unmuted.Load(); unmuted != nil {
			<-*unmuted
		}
		if writeFrame(r.client, frame) != nil {
			return
		}
	}
}

func writeFrame(to net.Conn, frame []byte) error {
	b, start := wire.BeginFrame(nil)
	_, err := to.Write(wire.EndFrame(append(b, frame...), start))
	return err
}
