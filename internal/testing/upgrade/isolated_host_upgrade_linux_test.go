package upgrade_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
)

func TestInteropBedIsolatedHostRestarts(t *testing.T) {
	forEachRecording(t, withRecording("isolated-host", releases[4:]), testIsolatedHost)
}

// testIsolatedHost starts a host that gives each owner a Unix account. The recording is an archive, because Git does not
// keep the owners of files. Only root can have such a host.
func testIsolatedHost(t *testing.T, r recorded) {
	testbed.Need(t)
	if recording() {
		recordIsolatedHost(t, r)
	}
	h := testbed.New(t, testbed.Config{Binary: r.binary(t)}).AddHost("h1")
	h.Install(must(filepath.Abs(r.path("isolated-host.tar.gz")))(t), "/srv/host.tar.gz")
	h.Run("tar -xzpf /srv/host.tar.gz -C /; cat /root/passwd >>/etc/passwd; cat /root/group >>/etc/group")
	startHost(h, "run")

	for _, tt := range []struct{ name, got, want string }{
		{"account mode", h.Run("mw cluster accounts | grep -o '^isolated'"), "isolated"},
		{"ann's account", ownerShell(h, "ann").Run("mw submit id"), h.Run("cat /root/ann.id")},
		{"ann's home", ownerShell(h, "ann").Run("mw submit 'cat ~/note'"), "kept"},
		{"ann's earlier output", ownerShell(h, "ann").Run("mw logs key=stored | wc -l"), "3000"},
		{"home of the new owner named eve", ownerShell(h, "eve").Run("mw submit 'ls ~'"), ""},
		{"notes that eve can read", ownerShell(h, "eve").Run("mw submit 'cat " + h.Run("cat /root/notes | xargs") + " 2>/dev/null; true'"), ""},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, tt.got, tt.want)
		}
	}
	if got := ownerShell(h, "eve").Run("mw submit 'id -u'"); got == h.Run("cat /root/eve.uid") {
		t.Errorf("the new owner has the removed owner's Unix ID %s", got)
	}
}

func recordIsolatedHost(t *testing.T, r recorded) {
	h := testbed.New(t, testbed.Config{Binary: r.binary(t)}).AddHost("h1")
	supervisor := startHost(h, "init --address h1 --cert-lifetime 175200h -- --slots 2")
	h.Run("cd /root; mw token create ann >ann.token; mw token create eve >eve.token")
	ann, eve := ownerShell(h, "ann"), ownerShell(h, "eve")
	const note = "mw submit 'echo kept >~/note; echo ~/note'"
	h.WriteFile("/root/notes", ann.Run(note)+"\n"+eve.Run(note)+"\n")
	h.WriteFile("/root/ann.id", ann.Run("mw submit id"))
	h.WriteFile("/root/eve.uid", eve.Run("mw submit 'id -u'"))
	ann.Run("mw submit --key stored 'seq 3000'")
	h.Run("mw owner rm eve; mw token create eve >/root/eve.token")
	supervisor.Stop()

	h.Run(`grep ^mw- /etc/passwd >/root/passwd; grep ^mw- /etc/group >/root/group || true
		tar -czf /srv/host.tar.gz -C / etc/mw root var/lib/mw-cluster`)
	r.write(t, "isolated-host.tar.gz", string(must(os.ReadFile(h.Path("/srv/host.tar.gz")))(t)))
}

func startHost(h *testbed.Host, args string) *testbed.Process {
	supervisor := h.With("MW_MASTER_RETENTION="+forever, "MW_MASTER_HISTORY="+forever).Start("mw cluster " + args)
	h.Await("mw workers | grep 'h1.* alive' && mw submit true")
	return supervisor
}

// ownerShell returns a shell with an owner's current token.
func ownerShell(h *testbed.Host, owner string) testbed.Shell {
	token := h.Run("cat /root/" + owner + ".token")
	return h.As("alice").With("MW_URL=https://h1:7181", "MW_TLS_CA=/var/lib/mw-cluster/ca.pem", "MW_TOKEN="+token)
}
