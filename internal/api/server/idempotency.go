package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/store/receipts"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// receiptPatience is how long a repeated request waits for the first request to end.
const receiptPatience = 20 * time.Second

// A receipt is the stored outcome of a request with an idempotency key.
type receipt[T any] struct {
	Value   T            `json:"value"`
	Problem *api.Problem `json:"problem"`
}

// An effect is what a failed request has done.
type effect int

const (
	noEffect        effect = iota // the key becomes free
	finalEffect                   // a repeated request gets the same error
	resumableEffect               // a repeated request does the rest
)

func effectIf(happened bool, e effect) effect {
	if happened {
		return e
	}
	return noEffect
}

// once calls the run function, unless a request with the same idempotency key has done so. It then returns that
// request's outcome, and sets c.replayed. If there is no key, it stores no receipt.
func once[T any](ctx context.Context, c *call, run func(context.Context, *T) (effect, error)) (T, error) {
	var r receipt[T]
	if c.key == "" {
		_, err := run(ctx, &r.Value)
		return r.Value, err
	}
	ctx, cancel := c.outliveClient(ctx)
	defer cancel()
	claim, err := c.claim(ctx, &r)
	if err != nil {
		return r.Value, err
	}
	if claim == nil {
		c.replayed, c.status = true, http.StatusOK
		return r.Value, r.Problem.Err()
	}
	done, err := run(ctx, &r.Value)
	if r.Problem = api.NewProblem(err); err == nil {
		done = finalEffect
	} else if slices.Contains([]string{"unknown_outcome", "unavailable", "internal"}, r.Problem.Code) {
		unresolved := fmt.Errorf("%w: it was interrupted (%v); check the tasks, and use a new key", receipts.ErrUnresolved, err)
		done, r.Problem = finalEffect, api.NewProblem(unresolved)
	}
	c.endClaim(claim, r, done)
	return r.Value, err
}

// outliveClient returns a context that continues if the client disconnects, because the client will come back
// for the outcome. The context keeps its deadline, and ends if the token is revoked.
func (c *call) outliveClient(ctx context.Context) (context.Context, func()) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(api.MaxWait)
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	stop := c.grant.OnRevoke(func(error) { cancel() })
	return ctx, func() {
		stop()
		cancel()
	}
}

// request describes the request for its receipt.
func (c *call) request() receipts.Request {
	request := digestRequest(c.r.URL.RequestURI(), c.keyedBody)
	request.RetryFor = task.Duration(c.retryFor)
	return request
}

func (c *call) claim(ctx context.Context, earlier any) (*receipts.Claim, error) {
	claim, err := c.receipts.Claim(ctx, c.grant.Holder(), c.key, c.request(), earlier)
	switch {
	case errors.Is(err, receipts.ErrOtherRequest):
		err = fmt.Errorf("%w: %w", submit.ErrKeyUsed, err)
	case errors.Is(err, receipts.ErrFull):
		err = fmt.Errorf("%w: %w", api.ErrOverloaded, err)
	}
	return claim, err
}

func (c *call) endClaim(claim *receipts.Claim, outcome any, done effect) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	var err error
	if done == noEffect {
		err = claim.Release(ctx)
	} else {
		err = claim.Finish(ctx, outcome, done == resumableEffect)
	}
	if err != nil {
		c.cfg.Log.Warn().Err(err).Str("path", c.r.URL.Path).Msg("receipt not stored; a repeated request will be refused")
	}
}

// callOnce implements [api.Route].Receipt for a route that responds with one JSON document.
func callOnce[In, Out any](serve callHandler[In, Out]) callHandler[In, Out] {
	return func(c *call, ctx context.Context, in In) (Out, error) {
		return once(ctx, c, func(ctx context.Context, out *Out) (_ effect, err error) {
			*out, err = serve(c, ctx, in)
			created, _ := any(*out).(ops.Ref)
			return effectIf(created.ID != "", finalEffect), err
		})
	}
}

// namesOneTask reports whether a bulk request repairs a single task. Such a request completes like any other call.
func namesOneTask(in any) bool {
	repair, ok := in.(api.Body[api.Repair])
	return ok && len(repair.Body.IDs) == 1
}

// streamOnce implements [api.Route].Receipt for a stream that has no final value and sends its items sequentially.
func streamOnce[In, Item, End any](serve streamHandler[In, Item, End], isBulk bool) streamHandler[In, Item, End] {
	return func(c *call, ctx context.Context, in In, send func(Item) error) (end End, err error) {
		if c.key == "" {
			return serve(c, ctx, in, send)
		}
		var unsent error
		connected := ctx
		items, err := once(ctx, c, func(ctx context.Context, items *[]Item) (effect, error) {
			if isBulk && c.hasGeneratedKey() && !namesOneTask(in) {
				ctx = connected
			}
			_, err := serve(c, ctx, in, func(item Item) error {
				if len(*items) <= api.MaxBatch {
					*items = append(*items, item)
				}
				if unsent == nil {
					unsent = send(item)
				}
				return nil
			})
			// An interrupted request can report its error as an item, which must not be replayed as a refusal.
			return effectIf(len(*items) > 0, finalEffect), cmp.Or(err, ctx.Err())
		})
		if c.replayed && len(items) > api.MaxBatch {
			return end, fmt.Errorf("%w: its response was too large to keep", receipts.ErrUnresolved)
		}
		for i := 0; c.replayed && i < len(items) && unsent == nil; i++ {
			unsent = send(items[i])
		}
		if unsent != nil {
			return end, unsent
		}
		return end, err
	}
}

// expireReceipts runs until ctx is done.
func (s *Server) expireReceipts(ctx context.Context) {
	for async.Sleep(ctx, time.Hour) == nil {
		if err := s.receipts.Expire(ctx, receipts.Lifetime); err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn().Err(err).Msg("old receipts not deleted; retrying in an hour")
		}
	}
}
