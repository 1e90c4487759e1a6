package main

import (
	"os"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// Tasks run in Podman, with an image that is built locally and storage in a temporary directory.
func TestInteropPodman(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/podman", "podman", "runc")
	reference.Install(t, "/usr/share/doc/busybox-static", "busybox-static")
	// Podman's cleanup process rejects a run directory of over 50 characters, and each run then takes 20 s.
	runRoot, err := os.MkdirTemp("/tmp", "mw-podman-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(runRoot) })
	params := scripts("testdata/podman")
	setup := params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv("RUN_ROOT", runRoot)
		return setup(env)
	}
	testscript.Run(t, params)
}
