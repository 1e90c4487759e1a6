package host_test

import (
	"cmp"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/zkserver/reference"
)

const (
	migrateBack = "Migrate back to Apache ZooKeeper"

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
			m := &manual{sections: parsePage(file, readProcedures(t, file))}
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

// awaitMW waits until mw serves clients, and checks that no other port is open to the network.
func (s debianSite) awaitMW() {
	s.t.Helper()
	s.Await("systemctl is-active mw-server && mw zk ls /")
	mustContain(s.t, s.Run("ss -Hltnp not src 127.0.0.1"), `^[^\n]*:2181 .*"mw".*$`)
}

// mwDir returns mw's data directory.
func (s debianSite) mwDir() string { return cmp.Or(s.logDir, s.dataDir) + "/mw" }

// runAsZooKeeper runs a command of the page as ZooKeeper's user, with the site's paths.
func (s debianSite) runAsZooKeeper(command string) {
	s.t.Helper()
	paths := strings.NewReplacer(documentedDataDir+"/mw", s.mwDir(), "/etc/zookeeper/", "/etc/zookeeper/conf/")
	s.Run("sudo -u zookeeper " + paths.Replace(command))
}

func (s debianSite) replace() {
	const startMW = "4. Start mw"
	s.installUnit()
	s.runAsZooKeeper(s.page.step("1. Check the configuration", "While ZooKeeper").command("mw server"))
	s.Run(s.page.step("2. Stop ZooKeeper", "On Debian").command("sudo "))
	s.Run("! pgrep -x java")

	s.runAsZooKeeper(s.page.commands("3. Import the data", 1)[0])

	s.page.commands(startMW, 2) // The unit replaces these commands.
	s.WriteFile("/root/settings", s.page.file(startMW, "ini"))
	s.Run(answering("''", s.page.step(startMW, "On Debian").command("sudo ", "sudo", "sudo SYSTEMD_EDITOR='cp /root/settings'")))
	s.Run(s.page.step(startMW, "Then start").command("sudo "))
	s.awaitMW()
	s.Run("mw zk get /before | grep apache; mw zk create /during mw")

	s.t.Log("neither an upgrade of the package nor a reboot starts ZooKeeper")
	s.Run("dpkg --install --force-depends zookeeperd_*.deb; ! pgrep -x java")
	s.reboot()
	s.awaitMW()
	s.Run("! pgrep -x java")
}

func (s debianSite) restore() {
	s.Run(s.page.step(migrateBack, "Stop mw").command("sudo "))
	s.Run("install -d -o zookeeper /backup")
	s.runAsZooKeeper(s.page.commands(migrateBack, 1)[0])
	s.page.step(migrateBack, "1. Move")
	s.Run("mv " + s.mwDir() + " " + s.dataDir + "/version-2 /root")
	s.page.step(migrateBack, "2. Copy")
	s.runAsZooKeeper("cp -r /backup/zookeeper/version-2 " + s.dataDir)
	if s.logDir != "" {
		s.Run("mv " + s.logDir + "/version-2 /root/old-log")
		s.Run("sudo -u zookeeper mkdir " + s.logDir + "/version-2; mv " + s.dataDir + "/version-2/log.* " + s.logDir + "/version-2")
	}
	s.Run(s.page.step(migrateBack, "3. Start").command("sudo "))
	s.Run("test ! -e /etc/systemd/system/mw-server.service.d")
	s.awaitApache()
	check := s.page.step(migrateBack, "4. Check").command("mw server status")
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
