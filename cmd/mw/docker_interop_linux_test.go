package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// Tasks run in a private Docker daemon that has no network, with an image that is built locally.
func TestInteropDocker(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/sbin/dockerd", "docker.io")
	reference.Install(t, "/usr/share/doc/busybox-static", "busybox-static")
	// The path must be short enough for sockets, and reachable for a worker that is not root.
	root, err := os.MkdirTemp("/tmp", "mw-docker-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = os.RemoveAll(root)
		cgroups, _ := filepath.Glob("/sys/fs/cgroup/*/" + filepath.Base(root))
		for _, dir := range append(cgroups, "/sys/fs/cgroup/"+filepath.Base(root)) {
			_ = os.Remove(dir)
		}
	})
	params := scripts("testdata/docker")
	setup := params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv("ROOT", root)
		env.Setenv("DOCKER_HOST", "unix://"+root+"/docker.sock")
		return setup(env)
	}
	testscript.Run(t, params)
}
