package clustertest_test

import (
	"context"
	"crypto/md5"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

var outputMB = flag.Int64("output.mb", 110, "megabytes of output that the remote command prints")

// The complete output of a command on another host is streamed to the stdout of "mw submit", and no
// process buffers it in memory. A draining worker waits until the output has been read.
func TestInteropOutputFromRemoteWorker(t *testing.T) {
	reference.Interop(t)
	if os.Getuid() != 0 {
		t.Skip("requires root; not tested: output from another host")
	}
	reference.Install(t, "/usr/sbin/ip", "iproute2")
	if ranIsolated(t) {
		return
	}
	const most = 100 << 20 // bytes of memory
	n := newNetwork(t)
	c := startCluster(t, clustertest.Config{SessionTimeout: 20 * time.Second, Servers: n.startServer(), Via: n.enter})
	must(c.StartMaster("m1"))(t)
	dir := t.TempDir()
	random, sum := filepath.Join(dir, "random"), md5.New()
	f := must(os.Create(random))(t)
	if _, err := io.CopyN(io.MultiWriter(f, sum), must(os.Open("/dev/urandom"))(t), *outputMB*1e6); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for i, test := range []struct {
		name  string
		flags []string
		drain bool
	}{{"after the task", nil, false}, {"with --follow", []string{"--follow"}, false}, {"from a draining worker", nil, true}} {
		t.Run(test.name, func(t *testing.T) {
			w := must(c.StartWorker(fmt.Sprintf("w%d", i), 1))(t)
			started, goOn := filepath.Join(dir, fmt.Sprint("started", i)), filepath.Join(dir, fmt.Sprint("go", i))
			command := fmt.Sprintf("touch %s; while [ ! -e %s ]; do sleep 0.05; done; cat %s", started, goOn, random)
			cmd := exec.CommandContext(ctx, c.Binary(), append(append([]string{"submit"}, test.flags...), command)...)
			cmd.Env = c.Environ()
			pipe := must(cmd.StdoutPipe())(t)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			await(t, ctx, "the command to start", func() bool { return fileExists(started) })
			if test.drain {
				if err := w.Terminate(); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.WriteFile(goOn, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			got := md5.New()
			if _, err := io.Copy(got, pipe); err != nil {
				t.Fatal(err)
			}
			memory := int64(0)
			if !test.drain {
				memory = peakMemory(t, w.PID())
				if err := w.Terminate(); err != nil {
					t.Error(err)
				}
			}
			if err := cmd.Wait(); err != nil || string(got.Sum(nil)) != string(sum.Sum(nil)) {
				t.Errorf("the output differs; mw submit: %v", err)
			}
			ours := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
			t.Logf("mw submit took %d MB of memory, the worker %d MB", ours>>20, memory>>20)
			if ours > most || memory > most {
				t.Errorf("that is more than %d MB", most>>20)
			}
			<-w.Done()
		})
	}
}
