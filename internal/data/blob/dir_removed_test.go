package blob

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A removingReader removes a directory when it is read.
type removingReader string

func (r removingReader) Read([]byte) (int, error) { return 0, cmp.Or(os.RemoveAll(string(r)), io.EOF) }

func TestWriteDoesNotRecreateARemovedStore(t *testing.T) {
	for _, key := range []string{"top", "a/b/c"} {
		root := filepath.Join(t.TempDir(), "store")
		d, err := CreateDir(root)
		if err != nil {
			t.Fatal(err)
		}
		err = d.write(key, removingReader(root))
		if _, statErr := os.Stat(root); err == nil || !errors.Is(statErr, fs.ErrNotExist) {
			t.Errorf("write %s: %v, stat: %v; want both to fail", key, err, statErr)
		}
	}
}
