package main

import (
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// Tasks run in Podman, with an image that is built locally and storage in a temporary directory.
func TestInteropPodman(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/podman", "podman", "runc")
	reference.Install(t, "/usr/share/doc/busybox-static", "busybox-static")
	testscript.Run(t, scripts("testdata/podman"))
}
