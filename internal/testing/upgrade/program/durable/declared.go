package main

// This file was written for 1.3.0. Do not adapt it to later changes: the recordings in internal/testing/upgrade/testdata hold its
// journals. The function is also in python/tests/released_booking.py.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/task"
)

type booking struct {
	Name      string `json:"name"`
	Mailbox   string `json:"mailbox"`
	Gated     bool   `json:"gated"` // wait for a held child
	Continued bool   `json:"continued"`
}

type soldOut struct{ Seats int }

func (e *soldOut) Error() string { return fmt.Sprint("sold out: ", e.Seats) }

var (
	book = mw.Define[booking, string]("go-book", mw.Durable())

	// A child returns its last word, and fails if that word is "lost".
	child = mw.Define[string, string]("go-child")

	// tried holds the bookings whose flaky step has failed once.
	tried sync.Map
)

func handleDeclared(mux *mw.Mux) {
	book.Handle(mux, bookTrip)
	child.Handle(mux, func(_ context.Context, words string) (string, error) {
		name, word, _ := strings.Cut(words, " ")
		if word == "lost" {
			return "", errors.Join(errors.New(word), logStep(name, word))
		}
		return word, logStep(name, word)
	})
}

// A trip collects the outcomes of a booking's calls. After an error, it makes no further call.
type trip struct {
	booking
	outcomes []string
	err      error
}

func (t *trip) add(call func() (string, error)) {
	if t.err != nil {
		return
	}
	var outcome string
	outcome, t.err = call()
	t.outcomes = append(t.outcomes, outcome)
}

func (t *trip) step(ctx context.Context, name string, failure error) (string, error) {
	return mw.Step(ctx, name, func(context.Context) (string, error) { return name, errors.Join(failure, logStep(t.Name, name)) })
}

func (t *trip) child(ctx context.Context, word string, options ...mw.Option) (string, error) {
	submitted, err := child.Submit(ctx, client, t.Name+" "+word, options...)
	if err != nil {
		return "", err
	}
	return submitted.Wait(ctx)
}

func bookTrip(ctx context.Context, b booking) (string, error) {
	t := &trip{booking: b}
	if !b.Continued {
		if _, err := t.step(ctx, "first-run", nil); err != nil {
			return "", err
		}
		b.Continued = true
		return "", book.ContinueAsNew(ctx, b)
	}
	t.add(func() (string, error) { return t.step(ctx, "charge", nil) })
	t.add(func() (string, error) {
		_, err := t.step(ctx, "upgrade", errors.Join(errDeclined, &soldOut{7}))
		if failure, ok := errors.AsType[*soldOut](err); ok && errors.Is(err, errDeclined) {
			return fmt.Sprint("sold-out-", failure.Seats), nil
		}
		return "", err
	})
	t.add(func() (string, error) {
		return mw.StepWithRetry(ctx, "flaky", 1, mw.Backoff{First: time.Millisecond}, func(context.Context) (string, error) {
			if _, again := tried.LoadOrStore(b.Name, true); !again {
				return "", errors.Join(errors.New("busy"), logStep(b.Name, "flaky"))
			}
			return "retried", logStep(b.Name, "flaky")
		})
	})
	t.add(func() (string, error) { return t.child(ctx, "packed") })
	t.add(func() (string, error) {
		_, err := t.child(ctx, "lost")
		if failure, ok := errors.AsType[*mw.TaskError](err); ok {
			return failure.Message, nil
		}
		return "", err
	})
	t.add(func() (string, error) {
		array, err := child.SubmitArray(ctx, client, []string{b.Name + " a", b.Name + " b"})
		if err != nil {
			return "", err
		}
		var all string
		for result, err := range array.Results(ctx) {
			if err != nil {
				return "", err
			}
			all += result
		}
		return all, nil
	})
	t.add(func() (string, error) { return "sent", client.Send(ctx, b.Mailbox, "seen", b.Name, "") })
	t.add(func() (string, error) {
		winner, err := mw.Select(ctx, "veto", mw.OnMessage[string]("veto", nil), mw.OnTimer(time.Millisecond))
		return fmt.Sprint("vetoed-", winner == 0), err
	})
	if b.Gated && t.err == nil {
		_, t.err = t.child(ctx, "gate", mw.Key(b.Name+"-gate"), mw.Spec(func(s *task.Spec) { s.Held = true }))
	}
	t.add(func() (approver string, err error) {
		_, err = mw.Select(ctx, "decision", mw.OnMessage[string]("rejection", nil), mw.OnMessage("approval", &approver))
		if errors.Is(err, mw.ErrCancelled) {
			_, refundErr := t.step(ctx, "refund", nil)
			return "", errors.Join(err, refundErr)
		}
		return approver, err
	})
	t.add(func() (string, error) {
		if os.Getenv("STEP_LOG") == "" {
			return t.step(ctx, "ship", errors.New("the carrier is closed"))
		}
		return t.step(ctx, "ship", nil)
	})
	return strings.Join(t.outcomes, " "), t.err
}
