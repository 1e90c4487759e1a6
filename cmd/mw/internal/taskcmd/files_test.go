package taskcmd

import (
	"io/fs"
	"testing"
)

func TestModeLikeLs(t *testing.T) {
	for mode, want := range map[fs.FileMode]string{
		0o640:                  "-rw-r-----",
		fs.ModeDir | 0o755:     "drwxr-xr-x",
		fs.ModeSymlink | 0o777: "lrwxrwxrwx",
	} {
		if got := modeLikeLs(mode); got != want {
			t.Errorf("%s is written as %s, want %s", mode, got, want)
		}
	}
}
