package reference

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// The installing mutex serializes apt-get calls within this process. The updated variable ensures
// that "apt-get update" runs only once.
var (
	installing sync.Mutex
	updated    sync.Once
)

// Interop skips the test unless MW_INTEROP is set. Tests call it before they use or install
// third-party programs.
func Interop(t testing.TB) {
	t.Helper()
	if os.Getenv("MW_INTEROP") == "" {
		t.Skip("MW_INTEROP is not set (make interop sets it); not tested: third-party programs")
	}
}

// Need installs Apache ZooKeeper if necessary. Like [Interop], it skips the test unless MW_INTEROP
// is set.
func Need(t testing.TB) {
	t.Helper()
	Interop(t)
	Install(t, ServerScript, "zookeeper", "default-jre-headless")
}

// Install installs Debian packages with apt-get, unless the given file already exists. The file
// name may be a [filepath.Glob] pattern. Install fails the test if the file is still missing
// afterwards. It does not start the packages' services.
func Install(t testing.TB, file string, packages ...string) {
	t.Helper()
	installing.Lock()
	defer installing.Unlock()
	if isSettled(file) {
		return
	}
	defer lockInstalling(t)()
	if exists(file) {
		return // another process installed the packages while this process waited for the lock
	}
	if err := os.WriteFile(installLock(), []byte(file), 0o600); err != nil {
		t.Fatalf("reference: %v", err)
	}
	defer denyServices(t)()
	updated.Do(func() { apt(t, "update") })
	apt(t, append([]string{"install", "-y", "--no-install-recommends"}, packages...)...)
	if !exists(file) {
		t.Fatalf("reference: install %s: still no %s", strings.Join(packages, " "), file)
	}
}

// installLock returns the path of the lock file. Its modification time is the start of the latest install.
func installLock() string { return filepath.Join(os.TempDir(), "mw-interop-install.lock") }

// isSettled reports whether a file exists and is older than the latest install. A newer file may not be usable
// yet, because dpkg unpacks a package before it has unpacked and configured the package's dependencies.
func isSettled(pattern string) bool {
	var file, lock unix.Stat_t
	found, _ := filepath.Glob(pattern)
	if len(found) == 0 || unix.Lstat(found[0], &file) != nil {
		return false
	}
	if unix.Access(installLock(), unix.W_OK) != nil { // This user has not started any install.
		return true
	}
	return unix.Stat(installLock(), &lock) == nil && file.Ctim.Nano() < lock.Mtim.Nano()
}

func exists(pattern string) bool {
	found, err := filepath.Glob(pattern)
	return err == nil && len(found) > 0
}

// Debian runs the policy script to decide whether a package may start a service; see
// invoke-rc.d(8). denyAll is a policy script that always refuses.
const (
	policy  = "/usr/sbin/policy-rc.d"
	denyAll = "#!/bin/sh\nexit 101\n"
)

// denyServices prevents packages from starting services until the returned function is called. If
// the machine already has a policy script, that script is left unchanged.
func denyServices(t testing.TB) (allow func()) {
	t.Helper()
	if text, err := os.ReadFile(policy); err == nil && string(text) != denyAll {
		return func() {}
	}
	if err := os.WriteFile(policy, []byte(denyAll), 0o755); err != nil {
		t.Fatalf("reference: keep services from starting: %v", err)
	}
	return func() { os.Remove(policy) }
}

// lockInstalling takes a file lock that serializes installs across test processes. The file lock is
// needed because "apt-get update" fails instead of waiting for apt's own lock.
func lockInstalling(t testing.TB) (unlock func()) {
	t.Helper()
	f, err := os.OpenFile(installLock(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatalf("reference: %v", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatalf("reference: lock %s: %v", f.Name(), err)
	}
	return func() { f.Close() }
}

func apt(t testing.TB, args ...string) {
	t.Helper()
	cmd := exec.Command("apt-get", append([]string{"-o", "DPkg::Lock::Timeout=120"}, args...)...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("reference: apt-get %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
