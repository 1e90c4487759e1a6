package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/ingress"
	"github.com/restatedev/sdk-go/server"
)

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
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	service, err := freeAddress()
	if err != nil {
		return err
	}
	if err := t.startServer(starting, "worker", service, t.self("restate-service", service)); err != nil {
		return err
	}
	adminURL, ingressURL, err := startRestate(t)
	if err != nil {
		return err
	}
	keepAlive := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: t.cfg.callers}}
	defer keepAlive.CloseIdleConnections()
	addThree := ingress.Service[int, int](ingress.NewClient(ingressURL, ingress.WithHttpClient(keepAlive)), "peers", "addThree")
	call := func(ctx context.Context, n int) (int, error) { return addThree.Request(ctx, n) }
	err = retry(starting, func(ctx context.Context) error {
		if err := registerDeployment(ctx, keepAlive, adminURL, "http://"+service); err != nil {
			return err
		}
		_, err := call(ctx, 0)
		return err
	})
	if err != nil {
		return err
	}
	return measureCalls(ctx, t, v, t.sharedBy(call))
}

// startRestate starts the server, and returns the URLs of its two APIs.
func startRestate(t *trial) (adminURL, ingressURL string, err error) {
	version, err := t.versionOf("restate-server", "--version")
	if err != nil {
		return "", "", err
	}
	t.version = version + " with SDK " + moduleVersion("github.com/restatedev/sdk-go")
	free, err := freeAddresses(3)
	if err != nil {
		return "", "", err
	}
	file := filepath.Join(t.dir, "restate.toml")
	if err := os.WriteFile(file, fmt.Appendf(nil, restateConfig, runtime.NumCPU(), free[0], free[1], free[2]), 0o600); err != nil {
		return "", "", err
	}
	return "http://" + free[1], "http://" + free[2], t.start("server", t.command(t.found["restate-server"], "--config-file", file))
}

// registerDeployment registers a service with Restate's admin API, for which the SDK has no client.
func registerDeployment(ctx context.Context, client *http.Client, adminURL, serviceURL string) error {
	body := strings.NewReader(fmt.Sprintf(`{"uri": %q}`, serviceURL))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, adminURL+"/deployments", body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("register %s: %s: %s", serviceURL, resp.Status, text)
	}
	return err
}

// runRestateService is the main function of the process that runs the functions. The SDK serves HTTP/2, so Restate
// streams a call's journal instead of replaying it after each step.
func runRestateService(ctx context.Context, address string) error {
	service := restate.NewService("peers").Handler("addThree", restate.NewServiceHandler(addThreeRestate))
	return server.NewRestate().WithLogger(errorLog, true).Bind(service).Start(ctx, address)
}

func addThreeRestate(ctx restate.Context, n int) (int, error) {
	for _, name := range stepNames {
		next, err := restate.Run(ctx, func(restate.RunContext) (int, error) { return n + 1, nil }, restate.WithName(name))
		if err != nil {
			return 0, err
		}
		n = next
	}
	return n, nil
}
