package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

// This test runs both columns of the manual's table "From GNU parallel" and compares their output
// and files. The input files come from the page's script.
func TestInteropManualMatchesGNUParallel(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/parallel", "parallel")
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "guides", "from-cron-parallel-slurm.md"))
	if err != nil {
		t.Fatal(err)
	}
	script, err := txtar.ParseFile(filepath.Join("testdata", "manual", "from-cron-parallel-slurm.txt"))
	if err != nil {
		t.Fatal(err)
	}
	addr, err := clustertest.HoldAddress()
	if err != nil {
		t.Fatal(err)
	}
	defer addr.Release()
	home := t.TempDir()
	if err := os.MkdirAll(filepath.Join(home, ".parallel"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, ".parallel", "will-cite"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), "HOME="+home, "MW_ACCESS=none", "MW_SERVERS="+addr.String(), "MW_CONNECT_TIMEOUT=1m", "LC_ALL=C")

	dev := exec.Command("mw", "dev", "--listen", addr.String(), "--data", filepath.Join(home, "dev"))
	dev.Env = env
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dev.Process.Kill(); _ = dev.Wait() }()

	// typed runs a command line in a directory that holds the input files. It returns the output
	// and the files that the command wrote. The result is sorted, because both tools run jobs
	// concurrently.
	typed := func(line string) []string {
		dir := t.TempDir()
		for _, f := range script.Files {
			if err := os.WriteFile(filepath.Join(dir, f.Name), f.Data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("sh", "-c", line+"; cat *.out 2> /dev/null || :")
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		slices.Sort(lines)
		return lines
	}
	_, section, _ := strings.Cut(string(page), "## From GNU parallel")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := regexp.MustCompile("(?m)^\\| `([^`]*)` \\| `([^`]*\\bmw [a-z][^`]*)` \\|$").FindAllStringSubmatch(strings.ReplaceAll(section, `\|`, "|"), -1)
	for _, row := range rows {
		if strings.HasPrefix(row[1], "-") {
			continue // this row maps a flag, not a command
		}
		if diff := cmp.Diff(typed(row[1]), typed(row[2])); diff != "" {
			t.Errorf("%s (-) and %s (+):\n%s", row[1], row[2], diff)
		}
	}
	if len(rows) < 9 {
		t.Errorf("%d rows", len(rows))
	}
}
