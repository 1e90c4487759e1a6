package main

import (
	"os"
	"os/exec"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// twoDirectories runs a worker on a second host, which shares one directory and has its own copy of another.
const twoDirectories = `set -eux
ip link set lo up
mkdir shared own; mount -t tmpfs first own
mw dev --data dev --workers 1 &
unshare --mount --uts sh -c 'hostname box2; mount -t tmpfs second own; exec mw worker --name box2 --label box=2 --data box2' &
accepted() { mw --connect-timeout 1m "$@"; }
refused() { if out=$(mw "$@" 2>&1); then exit 1; fi; grep 'on worker box2.* is not shared' <<<"$out"; }
cd shared
accepted each --on box=2 touch ::: a b
cd ../own
refused each --on box=2 touch ::: a b c
accepted each --on box=2 --dir $PWD touch ::: a
refused submit --on box=2 --here true
refused submit --on box=2 --here - <<<$'true\ntrue'
refused submit --on box=2 --script - <<<$'#!/bin/sh\ntrue'
refused submit --file - <<<'tasks: {a: {here: true, on: box=2, run: "true"}}'
refused wait $(mw submit --detach --on box=2 --here true)
`

func TestInteropUnsharedDirectoryIsRefused(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: workers with their own mounts")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"timeout", "120", "bash", "-c", twoDirectories)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
