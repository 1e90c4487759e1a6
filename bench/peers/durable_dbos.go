package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// measureDBOS runs the functions in this process, because DBOS is a library. The callers start them directly, which
// is faster than a DBOS queue. PostgreSQL syncs every commit by default, and DBOS does not change that setting.
func measureDBOS(ctx context.Context, t *trial, v values) (err error) {
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	address, err := startPostgres(starting, t, moduleVersion("github.com/dbos-inc/dbos-transact-golang"))
	if err != nil {
		return err
	}
	pool, err := dialPostgres(starting, address)
	if err != nil {
		return err
	}
	pool.Close()
	// The default of 20 connections would limit PostgreSQL's group commit. PostgreSQL accepts 100.
	url := fmt.Sprintf("postgres://postgres@%s/postgres?sslmode=disable&pool_max_conns=64", address)
	app, err := dbos.NewContext(ctx, dbos.Config{AppName: "peers", DatabaseURL: url, Logger: slog.New(errorLog)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dbos.Shutdown(app, 5*time.Second)) }()
	dbos.RegisterWorkflow(app, addThreeDBOS)
	if err := dbos.Launch(app); err != nil {
		return err
	}
	return measureCalls(ctx, t, v, t.sharedBy(func(_ context.Context, n int) (int, error) {
		call, err := dbos.RunWorkflow(app, addThreeDBOS, n)
		if err != nil {
			return 0, err
		}
		return call.GetResult()
	}))
}

func addThreeDBOS(ctx dbos.Context, n int) (_ int, err error) {
	for _, name := range stepNames {
		n, err = dbos.RunAsStep(ctx, func(context.Context) (int, error) { return n + 1, nil }, dbos.WithStepName(name))
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}
