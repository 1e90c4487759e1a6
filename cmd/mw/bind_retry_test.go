package main

import (
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
)

func TestDaemonsRetryBind(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"server --listen", "dev --listen", "master --listen", "master --metrics", "worker --listen", "worker --metrics"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			held, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer held.Close()
			cmd := exec.CommandContext(t.Context(), "mw", append(strings.Fields(line), held.Addr().String())...)
			cmd.Env = []string{"MW_ACCESS=none", "MW_DATA=" + t.TempDir(), "MW_SERVERS=" + held.Addr().String()}
			began := time.Now()
			out, err := cmd.CombinedOutput()
			if took := time.Since(began); err == nil || !strings.Contains(string(out), "address already in use") || took < cmdline.BindRetryTimeout {
				t.Errorf("%v after %v, want a refusal after %v at least:\n%s", err, took, cmdline.BindRetryTimeout, out)
			}
			if _, hint, _ := strings.Cut(string(out), "mw: hint:"); !strings.Contains(hint, strings.Fields(line)[1]) {
				t.Errorf("the hint names another flag:\n%s", out)
			}
		})
	}
}
