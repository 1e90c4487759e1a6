package daemoncmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/master"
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

func TestLoggedLinkIsAnAdministratorsOnlyOnAPrivatePort(t *testing.T) {
	const loopback = "127.0.0.1:0"
	password := coordinator.Config{Auth: func() (_, _ string) { return "digest", "a:b" }}
	certificate := coordinator.Config{Dial: new(net.Dialer).DialContext}
	for _, tt := range []struct {
		name string
		cfg  master.Config
		file string
		want auth.Role
	}{
		{name: "default", cfg: master.Config{Listen: loopback}, want: auth.Admin},
		{name: "shared", cfg: master.Config{Listen: loopback, Shared: true}, want: auth.Viewer},
		{name: "group", cfg: master.Config{Listen: loopback, SharedGroup: "mw"}, want: auth.Viewer},
		{name: "network", cfg: master.Config{Listen: ":0"}, want: auth.Viewer},
		{name: "password", cfg: master.Config{Listen: loopback, Coordinator: password}, want: auth.Viewer},
		{name: "certificate", cfg: master.Config{Listen: loopback, Coordinator: certificate}, want: auth.Viewer},
		{name: "private file", cfg: master.Config{Listen: loopback, Coordinator: certificate}, file: "link", want: auth.Admin},
	} {
		t.Setenv(host.SignInFileVariable, tt.file)
		if got := linkToken(tt.cfg); got.Role != tt.want || got.Validate() != nil {
			t.Errorf("%s: the link's token is %+v, want a valid %s", tt.name, got, tt.want)
		}
	}
}
