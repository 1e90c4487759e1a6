package host

import (
	"bytes"
	"flag"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

var update = flag.Bool("update", false, "write the generated files in deploy/")

func TestGeneratedDeployFiles(t *testing.T) {
	files := map[string][]byte{"mw-mounts": MountsGenerator, "packages/needrestart.conf": NeedrestartConfig}
	var earlier []string
	for _, process := range []string{"server", "master", "worker"} {
		text, err := Unit{Process: process, Program: "/usr/local/bin/mw", After: earlier}.Text()
		check(t, err)
		files[UnitName(process)] = text
		earlier = append(earlier, UnitName(process))
	}
	for name, want := range files {
		path := filepath.Join("../../../deploy", name)
		if *update {
			check(t, os.WriteFile(path, want, 0o644))
		}
		if got, err := os.ReadFile(path); !bytes.Equal(got, want) {
			t.Errorf("deploy/%s is outdated (%v); run this test with -update", name, err)
		}
	}
}

func TestBothKindsOfWorkerProtectTheirTasks(t *testing.T) {
	for _, host := range []*UnitHost{nil, {Dir: "/data", Environment: "/data/environment"}} {
		text, err := Unit{Process: "worker", Program: "/mw", Host: host}.Text()
		check(t, err)
		if got := bytes.HasPrefix(text, []byte(HostHeader)); got != (host != nil) {
			t.Errorf("the unit of the host %v has the header: %t", host, got)
		}
		for _, line := range []string{"Type=notify", "After=remote-fs.target", "LimitMEMLOCK=infinity", "KillMode=mixed", "OOMPolicy=continue", "OOMScoreAdjust=-", "Delegate=cpu memory pids"} {
			if !bytes.Contains(text, []byte("\n"+line)) {
				t.Errorf("the unit of the host %v lacks %s", host, line)
			}
		}
	}
}

func TestNotifyStarted(t *testing.T) {
	t.Chdir(t.TempDir()) // A socket's path must be short.
	systemd, err := net.ListenPacket("unixgram", "notify")
	check(t, err)
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", "notify")
	NotifyStarted(zerolog.Nop())
	message := make([]byte, 100)
	n, _, err := systemd.ReadFrom(message)
	check(t, err)
	if got, left := string(message[:n]), os.Getenv("NOTIFY_SOCKET"); got != "READY=1" || left != "" {
		t.Errorf("systemd received %q, and tasks would inherit the socket %q", got, left)
	}
}

func TestInteropMountsGenerator(t *testing.T) {
	if os.Getenv("MW_INTEROP") == "" {
		t.Skip(`needs systemd's tools; run "make interop"`)
	}
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/fstab", []byte(strings.Join([]string{
		"files:/c /background nfs bg 0 0",
		"files:/d /café// nfs nofail,x-systemd.mount-timeout=300 0 0",
		"/dev/sdc /late ext4 nofail,x-systemd.device-timeout=1h 0 0",
		"/dev/sdd /never ext4 nofail,x-systemd.device-timeout=infinity,x-systemd.mount-timeout=0 0 0",
		"files:/e /on-demand nfs noauto,comment=systemd.automount 0 0",
		"proc /proc proc nofail 0 0",
		`files:/a /shared/team\040data nfs _netdev,nofail 0 0`,
		"files:/b /home nfs nofail,x-systemd.automount 0 0",
		"/dev/sdb none swap nofail 0 0\n",
	}, "\n")), 0o644))
	t.Setenv("SYSTEMD_FSTAB", dir+"/fstab")
	if out, err := exec.Command("sh", "mw-mounts", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// settings returns the sorted values of a key in a generated file.
	settings := func(file, key string) []string {
		text, err := os.ReadFile(filepath.Join(dir, file))
		check(t, err)
		var values []string
		for line := range strings.Lines(string(text)) {
			if value, ok := strings.CutPrefix(line, key+"="); ok {
				values = append(values, strings.Fields(value)...)
			}
		}
		return slices.Sorted(slices.Values(values))
	}
	for _, test := range []struct {
		file, key string
		want      []string
	}{
		{"mw-worker.service.d/mounts.conf", "After", []string{"mw-mounts.target"}},
		{"mw-mounts-timeout.timer", "OnActiveSec", []string{"1h", "2min", "5min"}},
		{"mw-mounts.target", "After", []string{
			"background.mount", `caf\xc3\xa9.mount`, "home.automount", "home.mount", "late.mount", "never.mount",
			`on\x2ddemand.automount`, `on\x2ddemand.mount`, `shared-team\x20data.mount`,
		}},
	} {
		if got := settings(test.file, test.key); !slices.Equal(got, test.want) {
			t.Errorf("%s has %s=%q, want %q", test.file, test.key, got, test.want)
		}
	}
}
