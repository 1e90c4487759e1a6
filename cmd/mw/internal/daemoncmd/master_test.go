package daemoncmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/cluster/host"
)

func TestMasterOfAHostDoesNotLogItsSignInKey(t *testing.T) {
	const link = "http://127.0.0.1:1/?key=secret"
	file := filepath.Join(t.TempDir(), "master", "sign-in-link")
	t.Setenv(host.SignInFileVariable, file)
	var log strings.Builder
	announceSignIn(zerolog.New(&log), link)
	if strings.Contains(log.String(), "secret") || !strings.Contains(log.String(), file) {
		t.Errorf("the log has %s", &log)
	}
	if stored, err := os.ReadFile(file); err != nil || string(stored) != link+"\n" {
		t.Errorf("the file has %q, %v", stored, err)
	}
}
