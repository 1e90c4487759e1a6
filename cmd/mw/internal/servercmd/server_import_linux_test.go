package servercmd

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

func TestDetectsOpenApacheLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "version-2"), 0o700); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "version-2", "log.1"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := processWithLogOpen(dir), strconv.Itoa(os.Getpid()); got != want {
		t.Errorf("process %q has it open, want %s", got, want)
	}
	log.Close()
	if got := processWithLogOpen(dir); got != "" {
		t.Errorf("process %s has a closed log open", got)
	}
}
