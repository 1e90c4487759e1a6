package worker

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A command that runs as another user must not be able to read one of the worker's files by
// hard-linking it as the result file.
func TestResultThatTheCommandCouldNotRead(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("not tested: only root can run commands as another user")
	}
	dir := t.TempDir()
	secret, theirs := filepath.Join(dir, "secret"), filepath.Join(dir, "theirs")
	link := filepath.Join(theirs, "result")
	err := errors.Join(os.WriteFile(secret, []byte("secret"), 0o600), os.Mkdir(theirs, 0o700), os.Link(secret, link), os.Chown(theirs, 64123, 64124))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readResultFile(link, 100); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("%q, %v", got, err)
	}
}
