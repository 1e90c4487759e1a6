package zkserver

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSwapDirsInSteps(t *testing.T) {
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	if err := os.Mkdir(b, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := swapDirsInSteps(a, b); err == nil {
		t.Error("swapping a missing directory succeeded")
	}
	if err := os.WriteFile(filepath.Join(b, "was b"), nil, 0o600); err != nil { // fails unless directory b is still in place
		t.Fatal(err)
	}
	if err := os.Mkdir(a, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := swapDirsInSteps(a, b); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(a, "was b")); err != nil {
		t.Error(err)
	}
}
