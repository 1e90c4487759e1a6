package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
)

// fakeSystemctl rejects the start of a process that has a setting with the value "bad", and logs the other starts.
const fakeSystemctl = `#!/bin/sh
case "$1 $2 $3" in
'restart mw-master'*) ! grep -q 'MASTER.*bad' "$HOST_DIR/environment" || exit 1 ;;
'restart mw-worker'*) ! grep -q '"bad"' "$HOST_DIR/host.json" || exit 1 ;;
*LoadState) echo loaded ;;
*ExecMainStatus) echo 64 ;;
*MainPID) echo 0 ;;
esac
[ $1 != restart ] || echo $2 >>"$HOST_DIR/started"
`

// fakeJournalctl prints the entries of the earlier process, of a failed start, and of a start in progress.
const fakeJournalctl = `#!/bin/sh
printf '{"_PID":"%s","MESSAGE":"%s"}\n' 0 'mw: stopping' 7 'mw: a note' 7 'mw: invalid value' 7 'mw: hint: none' 1 Failed. 8 'mw: a note'
`

func TestFailedStartIsUndone(t *testing.T) {
	bin := t.TempDir()
	check(t, os.WriteFile(filepath.Join(bin, "systemctl"), []byte(fakeSystemctl), 0o700))
	check(t, os.WriteFile(filepath.Join(bin, "journalctl"), []byte(fakeJournalctl), 0o700))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	cluster, err := enroll.NewCluster("h1", "127.0.0.1", time.Hour)
	check(t, err)
	all := []string{Agent, "server", "master", "worker"}
	for _, tt := range []struct {
		name, variable, flag string
		before, after        []string // the installed processes
		want, lastStart      string
	}{
		{"variable", "MW_MASTER_RETENTION=bad", "good", all, all, "the master cannot start: invalid value; the change of MW_MASTER_RETENTION was undone", "master"},
		{"worker flag", "HOME=/", "bad", all, all, "the worker cannot start: invalid value; the change of the worker's flags was undone", "worker"},
		{"first installation", "MW_MASTER_RETENTION=bad", "good", nil, all[:2], "the master cannot start: invalid value; the change of MW_MASTER_RETENTION was undone", "server"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := &Host{Dir: t.TempDir(), Name: "h1", Role: enroll.Server, WorkerFlags: []string{tt.flag}, earlierWorkerFlags: []string{"good"}}
			t.Setenv("HOST_DIR", h.Dir)
			u := Units{Host: h, Dir: t.TempDir(), Progress: func(string) {}}
			check(t, errors.Join(h.Save(), h.writeJSON(grantFile, enroll.Grant{Cluster: cluster})))
			for _, process := range all {
				check(t, os.WriteFile(u.path(process), []byte(HostHeader), 0o644))
			}
			check(t, u.saveEnvironment([]string{"MW_MASTER_RETENTION=2h", "MW_SERVER_WORDS=ruok"}))
			earlier, err := u.checkpoint()
			check(t, err)
			earlier.installed = tt.before
			check(t, u.saveEnvironment([]string{tt.variable}))

			if err := u.apply(t.Context(), earlier); err == nil || err.Error() != tt.want {
				t.Errorf("apply() = %v, want %s", err, tt.want)
			}
			now, err := u.checkpoint()
			check(t, err)
			if string(now.environment) != string(earlier.environment) || !slices.Equal(now.installed, tt.after) {
				t.Errorf("the host has the units %v and the variables %s", now.installed, now.environment)
			}
			if started, _ := os.ReadFile(h.Path("started")); !strings.HasSuffix(string(started), UnitName(tt.lastStart)+"\n") {
				t.Errorf("the started units are %q, want the %s last", started, tt.lastStart)
			}
		})
	}
}

func TestSlowStartIsNotAFailure(t *testing.T) {
	for _, tt := range []struct {
		name                string
		lifetime, needs     time.Duration // until each try fails, and until a try has started
		wantStart, wantsErr bool
	}{
		{"slow start", time.Hour, 5 * time.Minute, true, false},
		{"quick failures", time.Second, time.Hour, false, false},
		{"slow failures", time.Minute, time.Hour, false, false},
		{"interrupted wait", time.Hour, time.Hour, false, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			began := time.Now()
			hasStarted, err := awaitRetries(ctx, func(name string) string {
				switch elapsed := time.Since(began); {
				case name == "MainPID":
					return fmt.Sprint(100 + int(elapsed/tt.lifetime))
				case name == "ExecMainStatus":
					return "0"
				case elapsed%tt.lifetime >= tt.needs:
					return "active"
				}
				return "activating"
			})
			if hasStarted != tt.wantStart || (err != nil) != tt.wantsErr {
				t.Errorf("%s: awaitRetries() = %v, %v", tt.name, hasStarted, err)
			}
		})
	}
}
