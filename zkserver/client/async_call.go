package client

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Call is one request and its reply. The client owns the Call from [Client.Send] until Done is
// called. After that, the caller may send it again.
type Call struct {
	Op      wire.Op
	Request wire.Record // Request is the request body, which [Client.Send] encodes. Nil means an empty body.

	// Reply receives the decoded body if the result code is OK. If Reply is nil, the body is
	// ignored. Byte slices in Reply are valid only until Done returns.
	Reply wire.Record

	// Done is called once, on the goroutine that reads the connection. It must not block, but it
	// may call [Client.TrySend].
	Done func(*Call)

	Header wire.ReplyHeader // Header is the reply's header. Header.Err is the server's result code.
	// Err is set if no usable reply arrived. It is [ErrConnectionLost], the error that stopped the
	// client, or a decoding error.
	Err error

	xid int32

	// watch is the watch that the request sets or removes. [Client.Send] extracts it from the
	// Request field. The server's result code determines whether the change takes effect.
	watch watchChange

	// state resolves the race between the read loop, which sets it to callDelivering, and a
	// cancelled [Client.Do] call, which sets it to callAbandoned. The first change wins.
	state    atomic.Int32
	copyBody bool // copy the body, so that byte slices in Reply stay valid after Done
}

const (
	callWaiting int32 = iota
	callDelivering
	callAbandoned
)

// Send queues call and returns without waiting for the reply. It blocks while the client is
// disconnected or too many calls are in flight, until ctx is done. If Send returns an error, Done
// is not called.
func (c *Client) Send(ctx context.Context, call *Call) error {
	select {
	case c.slots <- struct{}{}:
	default:
		select {
		case c.slots <- struct{}{}:
		case <-c.ended:
			return c.endErr
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ErrNotConnected, context.Cause(ctx))
		}
	}
	for {
		changed := c.connChanged()
		if cn := c.conn.Load(); cn != nil && cn.queue(call) {
			return nil
		}
		select {
		case <-changed:
		case <-c.ended:
			<-c.slots
			return c.endErr
		case <-ctx.Done():
			<-c.slots
			return c.notConnected(ctx)
		}
	}
}

// TrySend is a non-blocking Send. It returns false if the call cannot be queued immediately. It is
// safe to call from a Done callback.
func (c *Client) TrySend(call *Call) bool {
	select {
	case c.slots <- struct{}{}:
	default:
		return false
	}
	if cn := c.conn.Load(); cn != nil && cn.queue(call) {
		return true
	}
	<-c.slots
	return false
}

// Do sends a request and waits for the response. It decodes the response body into the reply
// parameter, unless that is nil. A result code other than OK is returned as an *[Error].
//
// If ctx is done first, Do returns [ErrNotConnected] if the request was never sent, and
// [ErrNotFinished] otherwise. In both cases, the reply parameter is not modified after Do returns.
func (c *Client) Do(ctx context.Context, op wire.Op, request, reply wire.Record) (wire.ReplyHeader, error) {
	done := make(chan struct{})
	call := &Call{Op: op, Request: request, Reply: reply, Done: func(*Call) { close(done) }, copyBody: true}
	if err := c.Send(ctx, call); err != nil {
		return wire.ReplyHeader{}, err
	}
	select {
	case <-done:
	case <-ctx.Done():
		if call.state.CompareAndSwap(callWaiting, callAbandoned) {
			return wire.ReplyHeader{}, fmt.Errorf("%w: %w", ErrNotFinished, context.Cause(ctx))
		}
		<-done
	}
	switch {
	case call.Err != nil:
		return call.Header, call.Err
	case call.Header.Err != wire.OK:
		return call.Header, &Error{Op: op, Code: call.Header.Err}
	}
	return call.Header, nil
}

// deliver completes a call with its reply. It runs on the read loop.
func (c *Client) deliver(call *Call, h wire.ReplyHeader, body []byte) {
	c.updateWatches(call, h.Err)
	if !call.state.CompareAndSwap(callWaiting, callDelivering) {
		<-c.slots
		return
	}
	call.Header, call.Err = h, nil
	if h.Err == wire.OK && call.Reply != nil {
		if call.copyBody {
			body = bytes.Clone(body)
		}
		if err := wire.Decode(body, call.Reply); err != nil {
			call.Err = fmt.Errorf("client: decode reply to %v: %w", call.Op, err)
		}
	}
	c.finish(call)
}

// fail completes a call with err instead of a reply.
func (c *Client) fail(call *Call, err error) {
	if !call.state.CompareAndSwap(callWaiting, callDelivering) {
		<-c.slots
		return
	}
	call.Header, call.Err = wire.ReplyHeader{}, err
	c.finish(call)
}

// finish releases the call's in-flight slot and then runs its Done callback, so that the callback
// can immediately send another request.
func (c *Client) finish(call *Call) {
	<-c.slots
	call.state.Store(callWaiting)
	call.Done(call)
}

// notConnected returns [ErrNotConnected], wrapped together with the last connection error. If there
// is no such error, it uses context.Cause(ctx).
func (c *Client) notConnected(ctx context.Context) error {
	c.mu.Lock()
	cause := c.lastErr
	c.mu.Unlock()
	if cause == nil {
		cause = context.Cause(ctx)
	}
	return fmt.Errorf("%w: %w", ErrNotConnected, cause)
}
