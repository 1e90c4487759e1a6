package worker

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/uuid"
)

// If a worker and its guard are killed together, the next worker on the directory kills their
// orphaned processes, and no others.
func TestNextWorkerKillsOrphans(t *testing.T) {
	dir := t.TempDir()
	first, err := openDirectory(Config{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	one, two, other := uuid.NewString(), uuid.NewString(), uuid.NewString()
	for _, instance := range []string{one, two} {
		if err := first.recordInstance(instance); err != nil {
			t.Fatal(err)
		}
	}
	first.close()

	left := map[string]*exec.Cmd{}
	ended := map[string]chan error{}
	for _, instance := range []string{one, two, other} {
		cmd := exec.Command("sleep", "1000")
		cmd.Env = []string{"MW_WORKER=" + instance, "MW_FENCE=7"}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		end := make(chan error, 1)
		go func() { end <- cmd.Wait() }()
		ended[instance] = end
		defer cmd.Process.Kill()
		left[instance] = cmd
	}
	next, err := openDirectory(Config{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer next.close()
	await(t, "end of the first registration's process", ended[one])
	await(t, "end of the second's", ended[two])
	if err := syscall.Kill(left[other].Process.Pid, 0); err != nil {
		t.Errorf("another worker's process: %v", err)
	}
}

func TestCorruptInstancesFileIsIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "instances"), []byte("\n\n\x00\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := openDirectory(Config{Dir: dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.close()
}
