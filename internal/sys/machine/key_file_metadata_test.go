package machine

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/certs/certstest"
)

func TestKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "access")
	if k := KeyFileOf(path); k != nil {
		t.Errorf("got %+v for a missing file, want nil", k)
	}
	cert := certstest.NewIssuer(t, "ca").Issue(t, certstest.Named("w1"))
	text := append([]byte("mw access 1\nrole: worker\n"), certstest.PEM(t, cert)...)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if k := KeyFileOf(path); k == nil || k.Open || k.Path != path || time.Until(k.Expires) < time.Hour {
		t.Errorf("%+v", k)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if k := KeyFileOf(path); !k.Open {
		t.Errorf("got %+v for a world-readable file, want Open", k)
	}
}
