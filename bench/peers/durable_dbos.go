package main

import (
	"context"
	"fmt"
	"strconv"
	"time"
)

// dbosKind configures DBOS. PostgreSQL syncs every commit by default, and DBOS does not change that setting.
var dbosKind = kind{name: "dbos", programs: []program{node, postgres("initdb"), postgres("postgres")}}

func measureDBOS(ctx context.Context, t *trial, v values) error {
	if err := t.installNodePackages(ctx); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	version, err := t.versionOf("node", "--print", `require("./package.json").dependencies["@dbos-inc/dbos-sdk"]`)
	if err != nil {
		return err
	}
	address, err := startPostgres(starting, t, version)
	if err != nil {
		return err
	}
	pool, err := dialPostgres(starting, address)
	if err != nil {
		return err
	}
	pool.Close()
	url, err := t.startNode(starting, "dbos.mjs", "postgres://postgres@"+address+"/postgres?sslmode=disable", strconv.Itoa(t.cfg.callers))
	if err != nil {
		return err
	}
	return durableLoad(func(ctx context.Context, period time.Duration) (int, error) {
		return postJSON[int](ctx, fmt.Sprint(url, "/", period.Milliseconds()), "")
	}).measure(ctx, t, v)
}
