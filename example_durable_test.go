package mw_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/mwqueue/mw"
)

var Fulfil = mw.Define[int, string]("fulfil")

func fulfil(ctx context.Context, order int) (string, error) {
	receipt, err := mw.Step(ctx, "charge", func(context.Context) (string, error) {
		return fmt.Sprint("receipt-", order), nil
	})
	if err != nil {
		return "", err
	}
	approver, err := mw.Receive[string](ctx, "approval", 72*time.Hour)
	if errors.Is(err, mw.ErrNoMessage) {
		return "not approved", nil
	} else if err != nil {
		return "", err // also mw.ErrSuspended
	}
	if err := mw.Sleep(ctx, "cool-off", 10*time.Millisecond); err != nil {
		return "", err
	}
	return receipt + " approved by " + approver, nil
}

// This example runs a durable function that waits for a message and then sleeps.
func ExampleReceive() {
	mux := mw.NewMux()
	Fulfil.Handle(mux, fulfil)
	defer serve(mux)()
	t, err := Fulfil.Submit(ctx, client, 17)
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Send(ctx, t.ID(), "approval", "alice", ""); err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: receipt-17 approved by alice <nil>
}

// This example waits without a timeout, and distinguishes a suspension from a failure.
func ExampleReceive_forever() {
	mux, gate := mw.NewMux(), mw.Define[mw.None, bool]("gate")
	gate.Handle(mux, func(ctx context.Context, _ mw.None) (bool, error) {
		open, err := mw.Receive[bool](ctx, "open", mw.Forever)
		if err != nil && !errors.Is(err, mw.ErrSuspended) {
			log.Print(err)
		}
		return open, err
	})
	defer serve(mux)()
	t, err := gate.Submit(ctx, client, mw.None{})
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Send(ctx, t.ID(), "open", true, ""); err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: true <nil>
}
