package wal

import (
	"path/filepath"
	"testing"
)

// After one rejected direct write, a file permanently falls back to slower buffered writes. If
// zeroFill triggered that fallback, no other test would detect it.
func TestZeroFillKeepsDirectIOEnabled(t *testing.T) {
	create := func() *osFile {
		f, err := OS.Create(filepath.Join(t.TempDir(), "segment"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f.(*osFile)
	}
	written, filled := create(), create()
	if err := written.Truncate(fillStep); err != nil {
		t.Fatal(err)
	}
	group := make([]byte, sector)
	group[0] = 1
	if err := written.WriteSync(group, sector); err != nil {
		t.Fatal(err)
	}
	if err := zeroFill(filled, 0, 2*fillStep); err != nil {
		t.Fatal(err)
	}
	done, err := filled.direct.write(filled.File, zeros, 0)
	if want := !written.direct.unsupported; err != nil || done != want {
		t.Errorf("zeros are written directly: %t, %v; a group: %t", done, err, want)
	}
}
