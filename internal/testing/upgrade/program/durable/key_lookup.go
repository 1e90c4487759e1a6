package main

// This file was written for 1.5.0. Do not adapt it to later changes: the recordings in internal/testing/upgrade/testdata hold its journal.

import (
	"context"

	"github.com/mwqueue/mw"
)

var follow = mw.Define[string, string]("go-follow", mw.Durable())

// followKey looks up the task with an idempotency key, and returns its result after an approval.
func followKey(ctx context.Context, key string) (string, error) {
	leader, err := child.Task(client, "key="+key)
	if err != nil {
		return "", err
	}
	word, err := leader.Wait(ctx)
	if err != nil {
		return "", err
	}
	_, err = mw.Receive[string](ctx, "approval", mw.Forever)
	return word, err
}
