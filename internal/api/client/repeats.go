package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/receipts"
)

// This file implements the retry policy of docs/guides/http-api.md. A call is repeated after an outage until its
// context is done. Once a request may have had an effect, the [api.Route] decides whether a repeat is still safe:
//
//	route                the call is repeated   because
//	not Once             without a limit        a repeat has the same effect
//	Once with Receipt    for repeatFor          the master returns the stored response, until that expires
//	Once with Removed    for repeatFor          "not found" means success, but the name may be in use again later
//	any other Once       never                  a repeat could have a second effect
//
// Noticing a silent master can take callSilence, and repeatFor starts only then. A request therefore asks the
// master to keep its receipt for their sum, callLifetime. A streamed response can break off even later, so
// [callState.record] also limits the repeats to callLifetime. Otherwise a repeat could miss the receipt, and run again.

const (
	// repeatFor is how long after a lost response a call of a route with [api.Route].Once is repeated.
	repeatFor = 30 * time.Second

	// callLifetime is how long after the start of a lost request the call can still be repeated.
	callLifetime = callSilence + repeatFor
)

// A callState is what the requests of one call share.
type callState struct {
	route api.Route
	id    string // empty unless the route has receipts

	lost      error     // the failure of the first request that may have had an effect
	repeatEnd time.Time // valid if "lost" is set
}

type callStateKey struct{}

// retry calls the attempt function until it ends without an outage, or until ctx is done. The function must send its
// request with the context that it receives. After a mismatch, retry tries the other URLs, and fails only if all of
// them have a mismatch.
func (c *Client) retry(ctx context.Context, route api.Route, attempt func(ctx context.Context, base string) error) error {
	call := &callState{route: route}
	if route.Receipt {
		call.id = caller.NewCallKey()
		ctx = context.WithValue(ctx, callStateKey{}, call)
	}
	pause := coordinator.Backoff{First: 20 * time.Millisecond, Most: time.Second}
	var last *outage
	candidates := c.bases // the URLs without a mismatch
	for {
		if route.Once {
			c.checkIfIdle(ctx)
		}
		at, began := c.current.Load(), time.Now()
		base := c.bases[at%int64(len(c.bases))]
		err := attempt(ctx, base)
		if own, ok := err.(callbackError); ok {
			return own.error
		}
		if m, ok := err.(mismatch); ok {
			candidates = slices.DeleteFunc(slices.Clone(candidates), func(other string) bool { return other == base })
			if len(candidates) == 0 && !c.isVerified {
				return call.giveUp(m.error)
			}
			err = &outage{fmt.Errorf("%s: %w", base, m.error), false}
		}
		o, isOutage := err.(*outage)
		if !isOutage || isShared(ctx) && errors.Is(err, errForeign) {
			c.outageLogged.Store(false)
			return call.conclude(err)
		}
		call.record(o, began)
		switch {
		case !call.mayRepeat():
			return call.giveUp(call.lost)
		case c.life.Err() != nil:
			return call.giveUp(coordinator.ErrClosed)
		case ctx.Err() == nil:
			last = o
			c.leave(at, o)
		}
		if ctx.Err() != nil || pause.Wait(ctx) != nil {
			if last == nil {
				return call.giveUp(context.Cause(ctx))
			}
			return call.giveUp(fmt.Errorf("%w: the last error was: %w", context.Cause(ctx), last.err))
		}
	}
}

// record notes the failure of a request that began at the given time.
func (s *callState) record(o *outage, began time.Time) {
	if s.lost != nil {
		return
	}
	if o.unknown && s.route.HasEffect() {
		s.lost, s.repeatEnd = o.err, began.Add(min(time.Since(began)+repeatFor, callLifetime))
	}
}

func (s *callState) mayRepeat() bool {
	if s.lost == nil || !s.route.Once {
		return true
	}
	return (s.route.Receipt || s.route.Removed != "") && time.Now().Before(s.repeatEnd)
}

// conclude returns the outcome of a call whose last request has received a response.
func (s *callState) conclude(err error) error {
	if s.lost == nil && errors.Is(err, receipts.ErrUnresolved) { // Package http or a proxy has repeated the request.
		s.lost = errors.New("the first request was interrupted")
	}
	if err == nil || s.lost == nil {
		return err
	}
	p, isProblem := err.(*api.Problem)
	switch {
	case !isProblem:
	case p.Has(s.route.Removed):
		return nil
	case p.Has("unresolved"):
		return s.giveUp(s.lost)
	case !s.route.Once && p.Status != http.StatusUnauthorized:
		return err
	}
	// The lost request may have caused the refusal, so callers must not match it.
	return s.giveUp(fmt.Errorf("%w; the repeated request failed: %v", s.lost, err))
}

// giveUp marks an error as an unknown outcome if a request may have had an effect.
func (s *callState) giveUp(err error) error {
	if s.lost == nil || errors.Is(err, coordinator.ErrUnknownOutcome) {
		return err
	}
	return fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
}

// identifyCall adds the ID of the call in ctx, if any, to a request.
func identifyCall(ctx context.Context, header http.Header) {
	s, ok := ctx.Value(callStateKey{}).(*callState)
	if !ok {
		return
	}
	header.Set(api.CallHeader, cmp.Or(header.Get(api.KeyHeader), s.id)) // This client generates all keys in that header.
	header.Set(api.RetryForHeader, strconv.Itoa(int(callLifetime.Seconds())))
}
