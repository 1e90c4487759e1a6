package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// SeaweedFS returns the path of the program "weed", which includes an S3 server. See [Conda].
func SeaweedFS(t testing.TB) string {
	t.Helper()
	return Conda(t, "seaweedfs", "weed", "seaweedfs>=4.18")
}

// Conda returns the path of a program in the named environment. If necessary, it installs conda-forge's
// packages into the user's cache directory. The tests of "make test" and "make long" must not call it.
func Conda(t testing.TB, name, program string, packages ...string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err == nil {
		err = os.MkdirAll(cache, 0o755)
	}
	if err != nil {
		t.Fatalf("install %s: %v", name, err)
	}
	prefix := filepath.Join(cache, "mw-interop-"+name)
	lock, err := os.OpenFile(prefix+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatalf("install %s: %v", name, err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("install %s: %v", name, err)
	}
	program = filepath.Join(prefix, "bin", program)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	os.RemoveAll(prefix) // left by an interrupted install
	args := append([]string{"create", "--yes", "--prefix", prefix, "--channel", "conda-forge"}, packages...)
	if out, err := exec.Command("micromamba", args...).CombinedOutput(); err != nil {
		t.Fatalf("install %v with micromamba: %v\n%s\nInstall micromamba, or put the program at %s", packages, err, out, program)
	}
	return program
}
