package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

var restateKind = kind{name: "restate", programs: []program{node}}

// restateConfig configures a single Restate server, which syncs its log by default. The server has one
// partition per CPU, because the default of 24 partitions makes smaller batches on a small machine.
const restateConfig = `
disable-telemetry = true
log-filter = "warn"
default-num-partitions = %d
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-address = %q
admin.bind-address = %q
ingress.bind-address = %q
log-server.rocksdb-disable-wal-fsync = false
`

func measureRestate(ctx context.Context, t *trial, v values) error {
	if err := t.installNodePackages(ctx); err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	service, err := t.startNode(starting, "restate.mjs")
	if err != nil {
		return err
	}
	admin, ingress, err := startRestate(t)
	if err != nil {
		return err
	}
	call := func(ctx context.Context, n int) (int, error) {
		return postJSON[int](ctx, ingress+"/peers/addThree", strconv.Itoa(n))
	}
	err = retry(starting, func(ctx context.Context) error {
		_, err := postJSON[any](ctx, admin+"/deployments", fmt.Sprintf(`{"uri": %q}`, service))
		if err == nil {
			_, err = call(ctx, 0)
		}
		return err
	})
	if err != nil {
		return err
	}
	return closedLoop(t.cfg.callers, call).measure(ctx, t, v)
}

// startRestate starts the server, and returns the URLs of its two APIs.
func startRestate(t *trial) (admin, ingress string, err error) {
	arch := strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	t.found["restate"] = filepath.Join(t.dir, "node_modules/@restatedev/restate-server-linux-"+arch, "bin/restate-server")
	if t.version, err = t.versionOf("restate", "--version"); err != nil {
		return "", "", err
	}
	free, err := freeAddresses(3)
	if err != nil {
		return "", "", err
	}
	file := filepath.Join(t.dir, "restate.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, restateConfig, runtime.NumCPU(), free[0], free[1], free[2]), 0o600); err != nil {
		return "", "", err
	}
	return "http://" + free[1], "http://" + free[2], t.start("server", t.command(t.found["restate"], "--config-file", file))
}
