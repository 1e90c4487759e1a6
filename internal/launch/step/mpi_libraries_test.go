package step

import (
	"slices"
	"testing"
)

func TestMPILibrariesInAMemoryMap(t *testing.T) {
	const maps = `55d0-55d1 r--p 00000000 fe:01 12     /opt/libmpi/python3
7f00-7f01 r-xp 00001000 fe:01 13     /opt/my env/lib/libmpi.so.12.2.0
7f02-7f03 rw-p 00000000 00:00 0
7ffc-7ffd rw-p 00000000 00:00 0      [stack]
`
	if got, want := mpiLibrariesIn(maps), []string{"/opt/my env/lib/libmpi.so.12.2.0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
