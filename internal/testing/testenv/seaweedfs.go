package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// SeaweedFS returns the path of the program "weed", which includes an S3 server. It installs
// conda-forge's build into the user's cache directory if necessary. Only interop tests may call it.
func SeaweedFS(t testing.TB) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err == nil {
		err = os.MkdirAll(cache, 0o755)
	}
	if err != nil {
		t.Fatalf("install SeaweedFS: %v", err)
	}
	prefix := filepath.Join(cache, "mw-interop-seaweedfs")
	lock, err := os.OpenFile(prefix+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatalf("install SeaweedFS: %v", err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("install SeaweedFS: %v", err)
	}
	program := filepath.Join(prefix, "bin", "weed")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	os.RemoveAll(prefix) // left by an interrupted install
	if out, err := exec.Command("micromamba", "create", "--yes", "--prefix", prefix, "--channel", "conda-forge", "seaweedfs>=4.18").CombinedOutput(); err != nil {
		t.Fatalf("install SeaweedFS with micromamba: %v\n%s\nInstall micromamba, or put SeaweedFS 4.18 or later at %s", err, out, program)
	}
	return program
}
