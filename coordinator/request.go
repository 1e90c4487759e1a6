package coordinator

import (
	"context"
	"fmt"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/mwqueue/mw/coordinator/zkconn"
)

// ask sends requests together, and waits for their answers. It returns those that have come: all of them,
// unless there is an error. That is one of this package's, see translate: [ErrUnknownOutcome] if the
// requests were sent and an answer was lost; the cause of ctx's or the session's end if they were not sent.
func (s *Session) ask(ctx context.Context, call *zkconn.Call) ([]zkconn.Answer, class, error) {
	pause := readBackoff()
	for {
		if err := s.admit(ctx); err != nil {
			return nil, notExecuted, err
		}
		if s.dialer.Send(call) {
			break
		}
		<-s.inFlight // the connection has just been lost
		if s.pause(ctx, &pause) != nil {
			return nil, notExecuted, notSent(ctx, s)
		}
	}
	var reason error
	select {
	case <-call.Done():
	case <-ctx.Done():
		reason = context.Cause(ctx)
	case <-s.ctx.Done():
		reason = context.Cause(s.ctx)
	}
	if reason != nil && !isClosed(call.Done()) { // both at once: the answer counts
		s.spawn(func() {
			<-call.Done()
			<-s.inFlight
		})
		return nil, unknown, fmt.Errorf("%w: %w", ErrUnknownOutcome, reason)
	}
	<-s.inFlight
	if !call.Complete() {
		kind, err := s.judge(zk.ErrConnectionClosed)
		return call.Answers(), kind, err
	}
	return call.Answers(), definite, nil
}

// write makes one request that changes something, once.
func (s *Session) write(ctx context.Context, call *zkconn.Call) (zkconn.Answer, error) {
	answers, _, err := s.ask(ctx, call)
	if err != nil {
		return zkconn.Answer{}, err
	}
	_, err = s.judge(codeError(answers[0].Code))
	return answers[0], err
}

// judge translates the library's error, and ends the session if the server says that
// it is over.
func (s *Session) judge(err error) (class, error) {
	kind, err := translate(err)
	if kind == sessionOver {
		s.lose(err)
	}
	if err != nil && s.dialer.Killed() {
		<-s.ctx.Done() // lose cancels it right after killing the dialer
	}
	if kind == unknown && s.ctx.Err() != nil {
		err = fmt.Errorf("%w (%w)", err, context.Cause(s.ctx))
	}
	if kind == notExecuted && s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	return kind, err
}

// admit waits for a connection and for room among the requests in flight. When it
// returns an error, nothing was sent.
func (s *Session) admit(ctx context.Context) error {
	for {
		if err := s.awaitConnection(ctx); err != nil {
			return notSent(ctx, s)
		}
		if err := s.awaitRoom(ctx); err != nil {
			return err
		}
		if err := s.checkLease(ctx); err != nil {
			<-s.inFlight
			return err
		}
		if connected, _ := s.connection(); isClosed(connected) {
			return nil
		}
		<-s.inFlight // the connection was lost while we waited
	}
}

// awaitRoom takes a place among the requests in flight.
func (s *Session) awaitRoom(ctx context.Context) error {
	select {
	case s.inFlight <- struct{}{}: // nearly always, and much cheaper than the next select
		return nil
	default:
	}
	select {
	case s.inFlight <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
}

// checkLease gives the session up if its lease has passed. A process that was stopped
// and goes on may come here before any of its timers fires.
func (s *Session) checkLease(ctx context.Context) error {
	if !time.Now().Before(s.Lease()) {
		s.lose(fmt.Errorf("%w for %v", errNoAnswer, leaseTime(s.Timeout())))
	}
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// notSent says why a request was not sent: the session has ended, or ctx has, perhaps
// while there was no connection.
func notSent(ctx context.Context, s *Session) error {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	if connected, _ := s.connection(); isClosed(connected) {
		return context.Cause(ctx)
	}
	return s.notConnected(ctx)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
