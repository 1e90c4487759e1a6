package python

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// The client has no connection, so each submit must be rejected before it sends a request.
func TestInteropPythonClientErrors(t *testing.T) {
	reference.Need(t)
	reference.Install(t, "/usr/lib/python3/dist-packages/kazoo/client.py", "python3-kazoo")
	for code, want := range map[string]string{
		`submit(None, "area", 1, key="order-1")`:                    "TypeError: this client does not support your own idempotency keys",
		`submit(None, "area", 1, retrys=3)`:                         "TypeError: unknown option 'retrys'",
		`submit(None, "area", "x" * 2_000_000)`:                     "bytes, the limit is 1000000",
		`print(failure({"exit": 3, "stderr": "boom"}))`:             "exit code 3\nboom",
		`print(failure({"exit": 3, "stderr": {"base64": "/w=="}}))`: "exit code 3\n\ufffd",

		`from unittest.mock import Mock; check_counter(Mock(command=lambda _: "3.9.4"), b"", Mock(cversion=-3, numChildren=1))`: "RuntimeError: ZooKeeper is running out",
	} {
		out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", "-Xutf8", "-c", "from submit import *; "+code).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%s printed %q (%v), want %q", code, out, err, want)
		}
	}
}
