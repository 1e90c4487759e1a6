package submitcmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	os.Setenv("PATH", must(filepath.Abs("testdata/bin"))+":"+os.Getenv("PATH")) // for the stand-in container runtime
	m.Run()
}
