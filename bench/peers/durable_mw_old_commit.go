//go:build oldcommit

package main

import (
	"context"
	"errors"
)

// This file replaces durable_mw.go in [buildCommit], because mw 1.1 has no durable functions.

var errOldCommit = errors.New("mode durable measures only the working tree")

func measureDurableMW(context.Context, *trial, values) error { return errOldCommit }

func runDurableWorker(context.Context, string) error { return errOldCommit }
