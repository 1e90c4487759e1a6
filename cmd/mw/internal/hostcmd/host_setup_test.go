package hostcmd

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/urfave/cli/v2"
)

// waitingCommand returns the context of a command with --wait and --token-file.
func waitingCommand(t *testing.T, wait time.Duration, tokenFile string) *cli.Context {
	flags := flag.NewFlagSet("join", flag.PanicOnError)
	flags.Duration("wait", wait, "")
	flags.String("token-file", tokenFile, "")
	c := cli.NewContext(cli.NewApp(), flags, nil)
	c.Context = t.Context()
	return c
}

func TestWaitOutlastsOnlyTransientErrors(t *testing.T) {
	const lasts = 40 * time.Second
	busy, expired := enroll.NameBusy{Refusal: "running"}, enroll.Refusal("expired")
	for _, tt := range []struct {
		name       string
		err, want  error
		wait, took time.Duration
	}{
		{name: "no server", err: enroll.ErrUnreachable, wait: time.Hour, took: lasts},
		{name: "vanished host", err: busy, wait: time.Hour, took: lasts},
		{name: "live host", err: busy, wait: lasts / 2, want: busy, took: lasts / 2},
		{name: "without --wait", err: busy, want: busy},
		{name: "expired token", err: expired, wait: time.Hour, want: expired},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := await(waitingCommand(t, tt.wait, ""), func() error {
				if time.Since(start) < lasts {
					return tt.err
				}
				return nil
			})
			if took := time.Since(start); !errors.Is(err, tt.want) || took != tt.took {
				t.Errorf("%s: got %v after %s, want %v after %s", tt.name, err, took, tt.want, tt.took)
			}
		})
	}
}

func TestWaitOutlastsAnEmptyTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Error(err)
			}
		}
		write("")
		time.AfterFunc(time.Minute+time.Millisecond, func() { write("mwjoin_worker_id_secret_" + strings.Repeat("0", 64) + "@h1") })
		if token, _, err := readToken(waitingCommand(t, time.Hour, path), false); err != nil || token.ID != "id" {
			t.Errorf("got the token %q and %v", token.ID, err)
		}
	})
}
