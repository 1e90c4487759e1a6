package wal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestZeroFillReplacesItsRangeAndNothingElse(t *testing.T) {
	const before = fillStep + 5*sector // bytes in the file
	for _, r := range []struct{ from, to int }{
		{0, 2 * fillStep}, {sector, 2*fillStep + 3*sector}, {3 * sector, 4 * sector}, {100, fillStep + 200},
		{before, before + sector}, {sector, sector},
	} {
		name, want := filepath.Join(t.TempDir(), "segment"), bytes.Repeat([]byte{7}, before)
		f, err := OS.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt(want, 0); err != nil {
			t.Fatal(err)
		}
		if err := zeroFill(f, int64(r.from), int64(r.to)); err != nil {
			t.Fatalf("%+v: %v", r, err)
		}
		want = append(want, make([]byte, max(0, r.to-before))...)
		clear(want[r.from:r.to])
		if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: the file's %d bytes are not the %d that are wanted: %v", r, len(got), len(want), err)
		}
	}
}
