package clustertest_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// runMW runs a command of the cluster's binary, and returns its standard output.
func runMW(t *testing.T, c *clustertest.Cluster, args ...string) string {
	t.Helper()
	return must(tryMW(t, c, args...))(t)
}

// tryMW is like runMW, but returns an error if the command fails.
func tryMW(t *testing.T, c *clustertest.Cluster, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.Binary(), args...)
	cmd.Env, cmd.Stderr = c.Environ(), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("mw %q: %w\n%s%s", args, err, out, &stderr)
	}
	return string(out), err
}

// eventually is like await, with a limit of two minutes.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	await(t, ctx, what, ok)
}

// awaitAPI waits until a master serves the API.
func awaitAPI(t *testing.T, addr string) {
	eventually(t, "the API", func() bool {
		response, err := http.Get("http://" + addr + "/v1/openapi.json")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
