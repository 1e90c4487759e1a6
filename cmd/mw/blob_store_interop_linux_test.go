package main

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

var fullBlobs = flag.Bool("blobs.full", false, "run TestInteropBlobStore with 500 files, a 2 GiB input, 1,000 elements, every kind of kill and a time limit; needs 15 GB of disk")

// TestInteropBlobStore runs the scenarios in testdata/blobstore on machines that share no directory,
// with a directory store and with a real S3 server.
func TestInteropBlobStore(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: the blob store on machines without a shared directory")
	}
	reference.Install(t, "/usr/sbin/tc", "iproute2")
	reference.Install(t, "/usr/bin/time", "time")
	env, timeout := append(os.Environ(), "WEED="+testenv.SeaweedFS(t)), "240"
	scenarios := []string{"convert", "large_input", "shared_input", "kills"}
	if *fullBlobs {
		scenarios = append(scenarios, "time_limit")
		env, timeout = append(env, "FILES=500", "LARGE=2147483648", "ELEMENTS=1000", "KILLS="+everyKill()), "900"
	} else {
		env = append(env, "FILES=30", "LARGE=110000000", "ELEMENTS=30", "KILLS=input-upload:m artifact-upload:w1 artifact-upload:s3 artifact-download:me")
	}
	for _, scenario := range scenarios {
		for _, backend := range []string{"dir", "s3"} {
			t.Run(scenario+"/"+backend, func(t *testing.T) {
				if !*fullBlobs {
					t.Parallel()
				}
				scripts, err := os.Getwd()
				if err != nil {
					t.Fatal(err)
				}
				cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
					"timeout", timeout, "bash", "-c", `. "$0/machines.sh"; . "$0/$1.sh"`, scripts+"/testdata/blobstore", scenario)
				cmd.Dir, cmd.Env = t.TempDir(), append([]string{"BACKEND=" + backend}, env...)
				out, err := cmd.CombinedOutput()
				if t.Logf("%s", out); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// everyKill lists each transfer with each process that can be killed during that transfer.
func everyKill() string {
	var kills []string
	for _, transfer := range []string{"input-upload", "input-download", "artifact-upload", "artifact-download"} {
		victims := []string{"zk", "m", "s3", "w1", "guard"}
		if transfer == "input-upload" || transfer == "artifact-download" {
			victims = []string{"zk", "m", "s3", "me"}
		}
		for _, victim := range victims {
			kills = append(kills, transfer+":"+victim)
		}
	}
	return strings.Join(kills, " ")
}
