package main

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed durable/*.json durable/*.mjs
var nodeSources embed.FS

// node is Node 22, which Restate's SDK requires.
var node = program{name: "node", pinned: true, pack: "nodejs-22", install: func(ctx context.Context, dir, _ string) *exec.Cmd {
	return fromConda(ctx, dir, "nodejs=22")
}}

// installNodePackages copies the JavaScript programs into the trial's directory, and links their packages
// there. The packages are installed once, in the user's cache directory.
func (t *trial) installNodePackages(ctx context.Context) error {
	sources, err := fs.Sub(nodeSources, "durable")
	if err != nil {
		return err
	}
	lock, err := fs.ReadFile(sources, "package-lock.json")
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	if err := os.CopyFS(t.dir, sources); err != nil {
		return err
	}
	// Install scripts are disabled, because a dependency of Restate uses one for telemetry.
	const install = `
		PATH=$1:$PATH
		if [ ! -e "$0/installed" ]; then
			mkdir -p "$0"
			cp package.json package-lock.json "$0"
			(cd "$0" && npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier && touch installed)
		fi
		ln -s "$0/node_modules" .`
	dir := filepath.Join(cache, "mw", fmt.Sprintf("peers-%.6x", sha256.Sum256(lock)))
	cmd := exec.Command("sh", "-ec", install, dir, filepath.Dir(t.found["node"]))
	cmd.Dir = t.dir
	_, err = runToEnd(ctx, cmd)
	return err
}

// startNode starts a script whose first argument is its port, and returns its URL.
func (t *trial) startNode(ctx context.Context, script string, args ...string) (string, error) {
	address, err := freeAddress()
	if err != nil {
		return "", err
	}
	_, port, _ := net.SplitHostPort(address)
	cmd := t.command(t.found["node"], append([]string{script, port}, args...)...)
	cmd.Env = []string{"NODE_ENV=production", "RESTATE_LOGGING=WARN"} // By default, Restate's SDK logs every call.
	return "http://" + address, t.startServer(ctx, "worker", address, cmd)
}

// keepAlive keeps a connection open for each caller.
var keepAlive = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1 << 16}}

// postJSON posts a JSON text and decodes the response.
func postJSON[R any](ctx context.Context, url, body string) (result R, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return result, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := keepAlive.Do(req)
	if err != nil {
		return result, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return result, err
	}
	if resp.StatusCode/100 != 2 {
		return result, fmt.Errorf("POST %s: %s: %s", url, resp.Status, text)
	}
	err = json.Unmarshal(text, &result)
	return result, err
}
