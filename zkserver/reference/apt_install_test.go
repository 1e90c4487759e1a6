package reference

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestFileOfTheLatestInstallIsNotSettled(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	if missing := filepath.Join(dir, "missing"); isSettled(missing) || !isSettled(dir) {
		t.Error("before the first install, exactly the existing files must be settled")
	}
	for offset, want := range map[time.Duration]bool{-time.Hour: false, time.Hour: true} {
		began := time.Now().Add(offset)
		if err := errors.Join(os.WriteFile(installLock(), nil, 0o600), os.Chtimes(installLock(), began, began)); err != nil {
			t.Fatal(err)
		}
		if got := isSettled(dir); got != want {
			t.Errorf("with an install that began %v after the file's creation: got %v, want %v", offset, got, want)
		}
	}
}
