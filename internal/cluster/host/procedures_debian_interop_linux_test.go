package host_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/zkserver/reference"
)

const (
	replaceDebian = "Replace Debian's service"
	restoreDebian = "Restore Debian's service"

	// documentedDataDir stands for the dataDir in the manual.
	documentedDataDir = "/var/lib/zookeeper"

	// jmxFlags opens a JMX port, as a site with JMX monitoring does.
	jmxFlags = "-Dcom.sun.management.jmxremote.port=9999 -Dcom.sun.management.jmxremote.authenticate=false -Dcom.sun.management.jmxremote.ssl=false"
)

// A debianSite is a host with Debian's ZooKeeper service.
type debianSite struct {
	*testbed.Host
	t       *testing.T
	page    page
	dataDir string
	logDir  string // empty unless zoo.cfg sets dataLogDir
}

// TestInteropSystemdDebianZooKeeper replaces the service of Debian's package zookeeperd with mw, and restores it.
func TestInteropSystemdDebianZooKeeper(t *testing.T) {
	testbed.Need(t)
	reference.Need(t)
	reference.Install(t, "/usr/bin/sudo", "sudo")
	download := exec.Command("apt-get", "download", "zookeeper", "zookeeperd")
	download.Dir = t.TempDir()
	if out, err := download.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", download, err, out)
	}
	for name, s := range map[string]debianSite{
		"DefaultConfiguration": {dataDir: "/tmp/zookeeper"},
		"DataLogDir":           {dataDir: documentedDataDir, logDir: "/srv/zookeeper"},
	} {
		t.Run(name, func(t *testing.T) {
			const file = "from-zookeeper.md"
			isOther := func(s *section) bool { return s.heading != replaceDebian && s.heading != restoreDebian }
			m := &manual{sections: slices.DeleteFunc(parsePage(file, readProcedures(t, file)), isOther)}
			s.Host, s.t, s.page = testbed.New(t, testbed.Config{Systemd: true}).AddHost("zk"), t, page{t, m, file}
			s.install(download.Dir)
			s.replace()
			s.restore()
			for _, gap := range m.gaps() {
				if strings.Contains(gap, "follows this step") { // The commands differ from the page in their paths.
					t.Error(gap)
				}
			}
		})
	}
}

// install installs the packages from a directory, and starts ZooKeeper.
func (s debianSite) install(packages string) {
	// The package has only an init script, so the host needs systemd's generator for such scripts.
	s.Run("rm -f /etc/init.d/* /etc/rc?.d/* /usr/sbin/policy-rc.d; rm -r /etc/zookeeper; mkdir -p /var/lib/dpkg/alternatives")
	s.Install("/usr/lib/systemd/system-generators/systemd-sysv-generator", "/etc/systemd/system-generators/sysv")
	files, _ := filepath.Glob(packages + "/*.deb") // The pattern is valid.
	for _, file := range files {
		s.Install(file, "/root/"+filepath.Base(file))
	}
	s.Run("dpkg --install --force-depends zookeeper_*.deb")
	if s.logDir != "" {
		s.Run("echo 1 > /etc/zookeeper/conf/myid; install -d -o zookeeper " + s.logDir)
		s.Run("sed -i 's!^dataDir=.*!dataDir=" + s.dataDir + `\ndataLogDir=` + s.logDir + "!' /etc/zookeeper/conf/zoo.cfg")
	}
	s.Run("dpkg --install --force-depends zookeeperd_*.deb")
	s.Await("mw zk ls /")
	s.Run(`echo 'JAVA_OPTS="` + jmxFlags + `"' >> /etc/default/zookeeper; systemctl restart zookeeper`)
	s.awaitApache()
	s.Run("mw zk create /before apache")
}

// reboot restarts the host. It then installs mw's unit where mw's package puts it, because the bed empties that directory.
func (s debianSite) reboot() {
	s.PowerOff()
	s.PowerOn()
	s.installUnit()
	s.Run("systemctl start multi-user.target")
}

func (s debianSite) installUnit() {
	s.Install("../../../deploy/mw-server.service", "/usr/lib/systemd/system/mw-server.service")
	s.Run("systemctl daemon-reload")
}

// ports returns one line for each listening port, with its address and its process.
func (s debianSite) ports() string { return s.Run("ss -Hltnp") }

// awaitApache waits until Apache ZooKeeper serves clients, with JMX but without the AdminServer.
func (s debianSite) awaitApache() {
	s.t.Helper()
	s.Await("mw zk ls /")
	ports := s.ports()
	mustContain(s.t, ports, `:2181 .*"java"`, `:9999 .*"java"`)
	if strings.Contains(ports, ":8080 ") {
		s.t.Errorf("Debian's service has opened port 8080:\n%s", ports)
	}
}

// awaitMW waits until mw serves clients, and checks that no other port is open.
func (s debianSite) awaitMW() {
	s.t.Helper()
	s.Await("systemctl is-active mw-server && mw zk ls /")
	mustContain(s.t, s.ports(), `^[^\n]*:2181 .*"mw".*$`)
}

// command returns the command of a step, with the site's directories.
func (s debianSite) command(heading, phrase string) string {
	s.t.Helper()
	mwDir := s.dataDir + "/mw"
	if s.logDir != "" {
		mwDir = s.logDir + "/mw"
	}
	return s.page.step(heading, phrase).command("sudo ", documentedDataDir+"/mw", mwDir, documentedDataDir, s.dataDir)
}

func (s debianSite) replace() {
	s.installUnit()
	s.Run(s.command(replaceDebian, "1. Stop ZooKeeper"))
	s.Run("! pgrep -x java")

	load := s.command(replaceDebian, "2. Import")
	if s.logDir != "" {
		load = strings.Replace(load, "import", "import --log-dir "+s.logDir, 1)
	}
	s.Run(load)

	s.WriteFile("/root/settings", s.page.file(replaceDebian, "ini"))
	edit := strings.Replace(s.command(replaceDebian, "3. Run"), "sudo", "sudo SYSTEMD_EDITOR='cp /root/settings'", 1)
	s.Run(answering("''", edit))
	s.Run(s.command(replaceDebian, "4. Start"))
	s.awaitMW()
	s.Run("mw zk get /before | grep apache; mw zk create /during mw")

	s.t.Log("neither an upgrade of the package nor a reboot starts ZooKeeper")
	s.Run("dpkg --install --force-depends zookeeperd_*.deb; ! pgrep -x java")
	s.reboot()
	s.awaitMW()
	s.Run("! pgrep -x java")
}

func (s debianSite) restore() {
	s.Run(s.command(restoreDebian, "1. Stop mw"))
	move := s.command(restoreDebian, "2. Move")
	s.Run(move)
	if s.logDir != "" {
		s.Run(strings.ReplaceAll(move, s.dataDir, s.logDir))
	}
	s.Run(s.command(restoreDebian, "3. Export"))
	if s.logDir != "" {
		s.Run("sudo -u zookeeper mkdir " + s.logDir + "/version-2; mv " + s.dataDir + "/version-2/log.* " + s.logDir + "/version-2")
	}
	s.Run(s.command(restoreDebian, "4. Move"))
	s.Run(s.command(restoreDebian, "5. Remove"))
	s.Run("test ! -e /etc/systemd/system/mw-server.service.d")
	s.Run(s.command(restoreDebian, "6. Start"))
	s.awaitApache()
	check := s.page.step(restoreDebian, "7. Check").command("mw server status")
	s.Run(check)
	s.Run("mw zk get /before | grep apache; mw zk get /during | grep mw; mw zk create /after apache")

	s.t.Log("a reboot starts only ZooKeeper")
	s.reboot()
	s.awaitApache()
	s.Run("mw zk get /after | grep apache; ! systemctl is-active mw-server")

	s.t.Log("ZooKeeper exits unnoticed if root owns version-2")
	s.Run("systemctl stop zookeeper; chown -R root: " + s.dataDir + "/version-2; systemctl start zookeeper")
	s.Await("test -s /run/zookeeper/zookeeper.pid && test ! -e /proc/$(cat /run/zookeeper/zookeeper.pid)")
	s.Run("systemctl is-active zookeeper; ! " + check)
	s.Run("chown -R zookeeper: " + s.dataDir + "/version-2; systemctl restart zookeeper")
	s.Await("mw zk get /after | grep apache")
}
