package account

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// unknownUser returns an account that has no entry on this machine. It skips the test unless it
// runs as root on Linux.
func unknownUser(t *testing.T) *Account {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("not tested: only root on Linux can run commands as another user")
	}
	a, err := Find("64123:64124")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// traversableDir returns a temporary directory that all users can traverse.
func traversableDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "mwtest") // TMPDIR may be below a private directory
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if dir, err = Resolve(dir); err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestFind(t *testing.T) {
	unknownUser(t)
	a, err := Find("nobody")
	if err != nil || a.UID == 0 || a.Name != "nobody" || a.Home == "" || len(a.Groups) == 0 {
		t.Errorf("nobody: %+v, %v", a, err)
	}
	if other, err := Find("nobody:64124"); err != nil || other.GID != 64124 || other.UID != a.UID {
		t.Errorf("nobody:64124: %+v, %v", other, err)
	}
	for text, want := range map[string]string{
		"":            "is not USER or USER:GROUP",
		"nobody:":     "is not USER or USER:GROUP",
		"no-such":     "this machine has no user no-such: create it with useradd -r no-such",
		"64123":       "this machine has no user 64123",
		"nobody:none": "this machine has no group none",
		"root":        "user root has UID 0",
		"0:64124":     "user 0 has UID 0",
	} {
		if a, err := Find(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %+v, %v, want an error with %q", text, a, err, want)
		}
	}
}

func TestDoHasTheRightsOfTheUser(t *testing.T) {
	a, dir := unknownUser(t), traversableDir(t)
	secret, theirs := filepath.Join(dir, "secret"), filepath.Join(dir, "theirs")
	if err := errors.Join(os.WriteFile(secret, nil, 0o600), os.WriteFile(theirs, nil, 0o600), a.Own(theirs)); err != nil {
		t.Fatal(err)
	}
	err := a.Do(func() error {
		if _, err := os.ReadFile(secret); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("root's file: %v", err)
		}
		if err := os.WriteFile(filepath.Join(dir, "made"), nil, 0o600); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("a file in root's directory: %v", err)
		}
		if a.Access(secret, unix.R_OK) == nil || a.Access(theirs, unix.R_OK) != nil || a.Access(theirs, unix.X_OK) == nil {
			t.Error("Access is wrong")
		}
		_, err := os.ReadFile(theirs)
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if _, err := os.ReadFile(secret); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

func TestPermissionBits(t *testing.T) {
	a := &Account{UID: 7, GID: 8, Groups: []uint32{9}}
	for _, tt := range []struct{ uid, gid, mode, want uint32 }{
		{7, 8, 0o477, 4}, {1, 8, 0o727, 2}, {1, 9, 0o717, 1}, {1, 1, 0o775, 5},
	} {
		if got := a.bits(tt.uid, tt.gid, tt.mode); got != tt.want {
			t.Errorf("%+v: %d", tt, got)
		}
	}
}

func TestMakeWay(t *testing.T) {
	a, dir := unknownUser(t), traversableDir(t)
	make := func(name string, mode fs.FileMode, isTheirs bool) {
		t.Helper()
		path := filepath.Join(dir, name)
		err := errors.Join(os.Mkdir(path, 0o700), os.Chmod(path, mode))
		if isTheirs {
			err = errors.Join(err, a.Own(path))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	make("closed", 0o700, false)
	make("theirs", 0o700, true)
	make("tmp", 0o777|fs.ModeSticky, false)
	make("common", 0o777, false)
	make("private", 0o700, false)
	for name, want := range map[string]string{
		"new/a/b":  "",
		"tmp/new":  "",
		"private":  "", // created by a worker without --run-as
		"closed/a": "has no permission to enter " + dir + "/closed",
		"theirs/a": "could replace the worker's files in " + dir + "/theirs: store them elsewhere",
		"theirs":   "could replace the worker's files in " + dir + "/theirs: chown -R root " + dir + "/theirs",
		"common/a": "could replace",
		"tmp":      "could replace",
	} {
		err := a.MakeWay(filepath.Join(dir, name))
		if (want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "closed/a")); err == nil {
		t.Error("MakeWay created a directory that the user cannot reach")
	}
	if info, err := os.Stat(filepath.Join(dir, "new/a/b")); err != nil || info.Mode().Perm() != 0o711 {
		t.Errorf("made with %v, %v", info.Mode(), err)
	}
}

func TestResolveFollowsSymlinks(t *testing.T) {
	dir, err := Resolve(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "a"), 0o700), os.Symlink("a", filepath.Join(dir, "link"))); err != nil {
		t.Fatal(err)
	}
	if got, err := Resolve(filepath.Join(dir, "link/x/y")); err != nil || got != filepath.Join(dir, "a/x/y") {
		t.Errorf("%s, %v", got, err)
	}
}
