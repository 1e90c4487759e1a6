//go:build oldcommit

package main

import (
	"context"
	"errors"
	"net"
)

// This file replaces durable_*.go and mw_token.go in [buildCommit], if an old commit lacks the API that they use.

var errOldCommit = errors.New("durable functions and tokens cannot be measured at this commit")

func startWithTokens(context.Context, *trial) (*queue, error) { return nil, errOldCommit }

func startWithAccessFiles(context.Context, *trial) (*queue, error) { return nil, errOldCommit }

func libraryWork(context.Context, string, func(stage)) error { return errOldCommit }

func dialerOf(string) (func(context.Context, string, string) (net.Conn, error), error) {
	return nil, errOldCommit
}

func measureDurableWithTokens(context.Context, *trial, values) error { return errOldCommit }

func measureDurableSpread(context.Context, *trial, values) error { return errOldCommit }

func measureDurableMW(context.Context, *trial, values) error { return errOldCommit }

func measureDBOS(context.Context, *trial, values) error { return errOldCommit }

func measureRestate(context.Context, *trial, values) error { return errOldCommit }

func runDurableWorker(context.Context, string) error { return errOldCommit }

func runRestateService(context.Context, string) error { return errOldCommit }
