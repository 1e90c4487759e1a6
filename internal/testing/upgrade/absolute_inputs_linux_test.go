package upgrade_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestInteropAbsoluteInputKeepsItsResult(t *testing.T) {
	requireInterop(t)
	t.Parallel()
	dir := t.TempDir()
	input := filepath.Join(dir, "data")
	check(t, os.WriteFile(input, []byte("uploaded\n"), 0o644))
	// In the worker's mount namespace, the input's path leads to a file on another disk.
	onAnotherHost := func(name string) []string {
		if name != "worker" {
			return nil
		}
		return []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs disk "$0" && echo old > "$0/data" && exec "$@"`, dir}
	}
	startSite := func(binary string) *clustertest.Cluster {
		c := start(t, clustertest.Config{Binary: binary, Via: onAnotherHost})
		must(c.StartMaster("master"))(t)
		startWorker(t, c, "worker", 1)
		mw(t, c, "store", "set", t.TempDir())
		return c
	}
	each := func(c *clustertest.Cluster, command string) (string, error) {
		out, err := try(t, c, "each", "--input", "{}", command, ":::", input)
		return strings.TrimSpace(out), err
	}

	old, upgraded := startSite(binaryOf(t, releases[3])), startSite(current)
	if out, err := each(old, "cat {}"); out != "old" || err != nil {
		t.Errorf("1.2.0 returned %q, %v, want the worker's file and a success", out, err)
	}
	if out, err := each(upgraded, "cat {}"); out != "old" || err != nil {
		t.Errorf("the working tree returned %q, %v, want the result of 1.2.0", out, err)
	}
	if status := mw(t, upgraded, "status", "0"); !strings.Contains(status, "different content") {
		t.Errorf("mw status has no warning about the worker's file:\n%s", status)
	}
	if out, err := each(upgraded, "cat {/}"); out != "uploaded" || err != nil {
		t.Errorf("the changed command returned %q, %v, want the uploaded file", out, err)
	}
}
