package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Rclone returns the path of rclone, whose command "serve s3" is an S3 server. Debian's version lacks
// that command, so Rclone installs conda-forge's build into the user's cache directory if necessary.
// Only interop tests may call it.
func Rclone(t testing.TB) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err == nil {
		err = os.MkdirAll(cache, 0o755)
	}
	if err != nil {
		t.Fatalf("install rclone: %v", err)
	}
	prefix := filepath.Join(cache, "mw-interop-rclone")
	lock, err := os.OpenFile(prefix+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatalf("install rclone: %v", err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("install rclone: %v", err)
	}
	program := filepath.Join(prefix, "bin", "rclone")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	os.RemoveAll(prefix) // left by an interrupted install
	if out, err := exec.Command("micromamba", "create", "--yes", "--prefix", prefix, "--channel", "conda-forge", "rclone").CombinedOutput(); err != nil {
		t.Fatalf("install rclone with micromamba: %v\n%s\nInstall micromamba, or put rclone 1.65 or later at %s", err, out, program)
	}
	return program
}
