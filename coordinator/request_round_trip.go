package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator/internal/zkconn"
)

// roundTrip sends the requests of a call and waits for their replies. It returns all replies, or on
// error the replies that have arrived.
//
// Errors are converted by translate. The error is [ErrUnknownOutcome] if a reply was lost. If the
// requests were not sent, the error is the reason why ctx or the session ended.
func (t *transport) roundTrip(ctx context.Context, call *zkconn.Call) ([]zkconn.Answer, errorClass, error) {
	pause := readBackoff()
	for {
		if err := t.admit(ctx); err != nil {
			return nil, notExecuted, err
		}
		if t.dialer.Send(call) {
			break
		}
		<-t.inFlight // the connection was just lost
		if t.life.backoff(ctx, &pause) != nil {
			return nil, notExecuted, t.notSent(ctx)
		}
	}
	reason := receive(ctx, t.life, call.Done())
	if reason != nil && !isClosed(call.Done()) { // a reply takes precedence over a simultaneous cancellation
		t.life.spawn(func() {
			<-call.Done()
			<-t.inFlight
		})
		return nil, outcomeUnknown, fmt.Errorf("%w: %w", ErrUnknownOutcome, reason)
	}
	<-t.inFlight
	if !call.Complete() {
		kind, err := t.classify(zk.ErrConnectionClosed)
		return call.Answers(), kind, err
	}
	return call.Answers(), definite, nil
}

// write sends a call with one write request. It never retries a request that was sent.
func (t *transport) write(ctx context.Context, call *zkconn.Call) (zkconn.Answer, error) {
	answers, _, err := t.roundTrip(ctx, call)
	if err != nil {
		return zkconn.Answer{}, err
	}
	_, err = t.classify(codeError(answers[0].Code))
	return answers[0], err
}

// classify translates a client library error. It ends the session if the server reports that the
// session has expired or moved.
func (t *transport) classify(err error) (errorClass, error) {
	kind, err := translate(err)
	if kind == sessionEnded {
		t.lose(err)
	}
	if err != nil && t.dialer.Killed() {
		<-t.life.ctx.Done() // Wait for the session's context, which transport.lose cancels right after it kills the dialer.
	}
	if kind == outcomeUnknown && t.life.ctx.Err() != nil {
		err = fmt.Errorf("%w (%w)", err, context.Cause(t.life.ctx))
	}
	if kind == notExecuted && t.life.ctx.Err() != nil {
		err = context.Cause(t.life.ctx)
	}
	return kind, err
}

// admit waits for a connection and takes a slot in t.inFlight, which the caller must release. After
// an error, no slot is held and nothing may be sent.
func (t *transport) admit(ctx context.Context) error {
	for {
		if err := t.awaitConnection(ctx); err != nil {
			return t.notSent(ctx)
		}
		if err := t.acquireSlot(ctx); err != nil {
			return err
		}
		if err := t.checkLease(ctx); err != nil {
			<-t.inFlight
			return err
		}
		if connected, _ := t.conns.current(); isClosed(connected) {
			return nil
		}
		<-t.inFlight // the connection was lost during the wait for a slot
	}
}

// acquireSlot takes a slot in t.inFlight, and blocks while all slots are in use.
func (t *transport) acquireSlot(ctx context.Context) error {
	select {
	case t.inFlight <- struct{}{}: // fast path, much cheaper than the select below
		return nil
	default:
	}
	select {
	case t.inFlight <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.life.ctx.Done():
		return context.Cause(t.life.ctx)
	}
}

// checkLease ends the session if its lease has expired, and returns an error if ctx or the session
// has ended. A process that resumes after a pause can get here before any of its timers fires.
func (t *transport) checkLease(ctx context.Context) error {
	if !time.Now().Before(t.lease.expiry()) {
		t.lose(fmt.Errorf("%w for %v", errNoAnswer, leaseDuration(t.lease.timeout())))
	}
	return t.life.cause(ctx)
}

// notSent returns the error for a request that was not sent because ctx or the session ended. The
// error wraps ErrNoServer if ctx ended while there was no connection.
func (t *transport) notSent(ctx context.Context) error {
	if t.life.ctx.Err() != nil {
		return context.Cause(t.life.ctx)
	}
	if connected, _ := t.conns.current(); isClosed(connected) {
		return context.Cause(ctx)
	}
	return t.notConnected(ctx)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// errOverdue means that a request got no reply although the session is still live.
var errOverdue = errors.New("no answer in time")

// libWrite sends one request through the client library, by calling f. The library does not support
// contexts and can block forever, so f runs in its own goroutine, with a deadline. libWrite waits
// for a connection before it calls f, so an error during that wait guarantees that nothing was
// sent.
//
// Errors are converted by the translate function. The error is [ErrUnknownOutcome] if the reply was
// lost. If the request was not sent, the error is the reason why ctx or the session ended.
func libWrite[T any](ctx context.Context, t *transport, f func(*zk.Conn) (T, error)) (T, error) {
	v, _, err := libCall(ctx, t, f)
	return v, err
}

// libRead is like libWrite, but for requests without side effects. It retries until the server
// replies, or ctx or the session ends. [ErrTryLater] is retried too.
func libRead[T any](ctx context.Context, t *transport, f func(*zk.Conn) (T, error)) (T, error) {
	pause := readBackoff()
	for {
		v, kind, err := libCall(ctx, t, f)
		if err == nil || kind.final() {
			return v, err
		}
		if t.life.backoff(ctx, &pause) != nil {
			var none T
			return none, t.notSent(ctx)
		}
	}
}

// libCall implements libWrite, and also returns the class of the error.
func libCall[T any](ctx context.Context, t *transport, f func(*zk.Conn) (T, error)) (T, errorClass, error) {
	var none T
	if err := t.admit(ctx); err != nil {
		return none, notExecuted, err
	}
	var v T
	var err error
	answered := make(chan struct{}) // closed when v and err are set
	if !t.life.spawn(func() {
		defer close(answered)
		v, err = f(t.lib)
		<-t.inFlight
	}) {
		return none, notExecuted, context.Cause(t.life.ctx)
	}
	waiting, cancel := context.WithTimeoutCause(ctx, 2*t.lease.timeout(), errOverdue)
	defer cancel()
	// A reply takes precedence over a simultaneous cancellation.
	if reason := receive(waiting, t.life, answered); reason != nil && !isClosed(answered) {
		return none, outcomeUnknown, fmt.Errorf("%w: %w", ErrUnknownOutcome, reason)
	}
	if kind, err := t.classify(err); err != nil {
		return none, kind, err
	}
	return v, definite, nil
}

// libReadPath is like libRead, but validates path, applies the chroot, and names the path in
// errors.
func libReadPath[T any](ctx context.Context, rd *reader, verb, path string, f func(conn *zk.Conn, abs string) (T, error)) (T, error) {
	var none T
	if err := checkPath(path, false); err != nil {
		return none, fmt.Errorf("%s %s: %w", verb, path, err)
	}
	abs := rd.root.abs(path)
	v, err := libRead(ctx, rd.tr, func(conn *zk.Conn) (T, error) { return f(conn, abs) })
	if err != nil {
		return none, fmt.Errorf("%s %s: %w", verb, path, rd.acls.explain(err, path, readRole))
	}
	return v, nil
}
