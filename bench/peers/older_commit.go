package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// measureCommit measures mw's server, master, worker and client as of an earlier commit. It runs a
// copy of this program that is built against that commit.
func measureCommit(ctx context.Context, cfg config, k kind) (values, string, error) {
	bin, err := buildCommit(ctx, cfg.programs, k.commit)
	if err != nil {
		return nil, "", err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "peers"), "-json", "-queues", strings.TrimSuffix(k.name, "@"+k.commit), "-figures", strings.Join(k.wanted(cfg), ","), "-rounds", "1",
		"-tries", fmt.Sprint(cfg.tries), "-tasks", fmt.Sprint(cfg.tasks), "-waiting", fmt.Sprint(cfg.waiting),
		"-history", fmt.Sprint(cfg.history), "-callers", fmt.Sprint(cfg.callers), fmt.Sprint("-shared=", cfg.shared),
		"-window", cfg.window.String(), "-mw", filepath.Join(bin, "mw"), "-programs", cfg.programs, "-dir", cfg.dir)
	var r report
	if err := runBenchmark(cmd, &r); err != nil {
		return nil, "", err
	}
	if m := r.Queues[0]; m.Failed != "" {
		return nil, "", errors.New(m.Failed)
	}
	return r.Queues[0].Values, k.commit, nil
}

// runBenchmark runs another benchmark program, and decodes its JSON output.
func runBenchmark(cmd *exec.Cmd, result any) error {
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets the command stop its processes
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	return json.Unmarshal(out, result)
}

// buildCommit builds mw and this program against a commit and returns the directory of the
// binaries. The mw binary is cached. This program is copied into the commit's source and built there,
// because its measurement method may have changed. The commit must be 1.6.0 or later.
func buildCommit(ctx context.Context, programs, commit string) (string, error) {
	dir := filepath.Join(programs, "mw@"+commit)
	bin := filepath.Join(dir, "bin")
	if _, err := os.Stat(filepath.Join(bin, "mw")); err != nil {
		note("building mw at %s…", commit)
	}
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return "", err
	}
	const build = `
		cd ../..
		if [ ! -e "$0/bin/mw" ]; then
			git archive "$1" | tar x -C "$0"
			go build -C "$0" -ldflags '-s -w' -o bin/mw ./cmd/mw
		fi
		rm -rf "$0/bench/peers"
		cp -R --parents bench/peers "$0"
		if [ -d "$0/access" ]; then # 1.6.0 has these packages in its root
			sed -i -E 's,internal/(security/(access)|tools/(bench))",\2\3",' "$0"/bench/peers/*.go
		fi
		go build -C "$0/bench/peers" -ldflags '-s -w' -o "$0/bin/peers" .`
	if out, err := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", build, dir, commit).CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("build mw at %s: %w\n%s", commit, err, out), os.RemoveAll(dir))
	}
	return bin, nil
}
