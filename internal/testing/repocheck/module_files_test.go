package repocheck

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// privateKey matches the start of a PEM block with key material, also inside a JSON string.
var privateKey = regexp.MustCompile(`PRIVATE KEY-----(\s|\\n)+[A-Za-z0-9+/]{40}`)

// "go get" delivers every file of the module to every user, and their secret scanners report private keys.
func TestModuleHasNoRecordingsOrPrivateKeys(t *testing.T) {
	files := moduleFiles(t)
	if !slices.Contains(files, "internal/testing/upgrade/released.go") {
		t.Fatalf("the module's %d files do not include internal/testing/upgrade/released.go", len(files))
	}
	for _, name := range files {
		if strings.HasPrefix(name, "internal/testing/upgrade/testdata/") {
			t.Fatalf("the module includes the recording %s; restore internal/testing/upgrade/testdata/go.mod", name)
		}
		data, err := os.ReadFile(filepath.Join(root, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // Git lists a deleted file until the deletion is staged.
			t.Fatal(err)
		}
		if privateKey.Match(data) {
			t.Errorf("%s has a private key; generate the key in the test that needs it", name)
		}
	}
}

// moduleFiles returns the files in Git's index, except those in a subdirectory with its own go.mod.
func moduleFiles(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command("git", "-C", root, "ls-files", "-z").Output()
	if err != nil {
		t.Fatalf("list the files in Git: %v", err)
	}
	files := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	for _, name := range slices.Clone(files) {
		if dir, base := path.Split(name); dir != "" && base == "go.mod" {
			files = slices.DeleteFunc(files, func(file string) bool { return strings.HasPrefix(file, dir) })
		}
	}
	return files
}
