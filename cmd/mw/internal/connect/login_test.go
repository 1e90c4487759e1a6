package connect

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func TestOwnSettingsOverrideTheAttemptToken(t *testing.T) {
	for name, test := range map[string]struct {
		change string
		file   task.Role
		token  string // empty for a direct connection
	}{
		"unchanged":     {token: "attempt"},
		"other servers": {change: "MW_SERVERS=127.0.0.1:2"},
		"other URL":     {change: "MW_URL=http://127.0.0.1:3", token: "stored"},
		"named file":    {change: "MW_ACCESS=file"},
		"no token":      {change: "MW_ATTEMPT_TOKEN="},
		"client's file": {file: task.RoleClient},
		"worker's file": {file: task.RoleWorker, token: "attempt"},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				if err != nil {
					t.Fatal(err)
				}
			}
			setEnv := func(entries ...string) {
				for _, entry := range entries {
					if name, value, ok := strings.Cut(entry, "="); ok {
						t.Setenv(name, value)
					}
				}
			}
			setEnv("XDG_CONFIG_HOME="+t.TempDir(), "MW_ACCESS=", "MW_SERVERS=127.0.0.1:1")
			setEnv(parent.Credential{URL: "http://127.0.0.1:4", Token: "attempt"}.Environ(os.Getenv)...)
			setEnv(test.change)
			check(Login{URL: "http://127.0.0.1:3", Token: "stored"}.Save(LoginPath()))
			var file []byte // An empty file hides the machine's access file.
			if test.file != 0 {
				authority, err := access.New("127.0.0.1:1", access.X509)
				check(err)
				file, err = authority.Issue(access.Request{Role: test.file, Name: "a", Until: time.Now().Add(time.Hour)})
				check(err)
			}
			check(os.WriteFile(filepath.Join(access.ConfigDir(), "access"), file, 0o600))
			l, err := SelectedLogin(cli.NewContext(cli.NewApp(), new(flag.FlagSet), nil))
			if err != nil || l.Token != test.token {
				t.Errorf("got %+v, %v; want the token %q", l, err, test.token)
			}
		})
	}
}
