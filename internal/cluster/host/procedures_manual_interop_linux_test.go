package host_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testbed"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/tree"
)

// manualPorts lists the ports of a manual set-up, whose direct connections use dynamic ports.
const manualPorts = testbed.DocumentedPorts + ", 3888, 32768-60999"

// hasThreeMembers is a script that succeeds if all three members serve and vote.
const hasThreeMembers = "mw server members &> members; cat members; test $(grep -cE 'participant.*(leader|follower)' members) = 3; test -z \"$(grep vot members)\""

// runOn runs a script as root on one host after the other.
func runOn(script string, hosts ...*testbed.Host) {
	for _, h := range hosts {
		h.Run(`sudo() { "$@"; }` + "\n" + script)
	}
}

// startUnit installs and starts a unit of the packages.
func startUnit(name string, hosts ...*testbed.Host) {
	for _, h := range hosts {
		h.Install("../../../deploy/"+name+".service", "/etc/systemd/system/"+name+".service")
		h.Run("systemctl daemon-reload; systemctl start " + name)
	}
}

// installAccess copies each host's access file from a directory of the issuing host.
func installAccess(issuer *testbed.Host, dir string, hosts ...*testbed.Host) {
	for _, h := range hosts {
		h.WriteFile("/etc/mw/access", issuer.Run("cat "+dir+"/"+h.Name+".access")+"\n")
	}
}

// createEnsemble starts a server and a master on three hosts. The first host has the authority.
func createEnsemble(bed *testbed.Bed) []*testbed.Host {
	all := []*testbed.Host{bed.AddHost("zk1"), bed.AddHost("zk2"), bed.AddHost("zk3")}
	all[0].Run("mw access new zk1,zk2,zk3; mw access issue --role server")
	installAccess(all[0], ".", all...)
	startUnit("mw-server", all...)
	startUnit("mw-master", all...)
	all[0].Await(hasThreeMembers)
	return all
}

// restoreManualServer restores a server that is not a member of an ensemble.
func restoreManualServer(t *testing.T, m *manual) {
	bed, _, recovery := m.open(t, testbed.Config{Ports: manualPorts})
	zk1 := bed.AddHost("zk1")
	startUnit("mw-server", zk1)
	zk1.Await("mw submit --detach --name kept true")
	zk1.Run("mkdir /backup; mw server backup --data /var/lib/mw/server /backup/today; mw submit --detach --name lost true")
	zk1.Run("systemctl stop mw-server")
	zk1.Start(strings.Join(recovery.commands("Restore a manual set-up", 3), "\n") + "\nwait").AwaitOutput("kept")
	zk1.Run("mw ps > tasks; ! grep lost tasks")

	recovery.step("Task IDs after a restore", "It skips 10,000,000 IDs")
	mustContain(t, zk1.Run("mw submit --detach true"), `^task-001\d{7}$`)
	skip := recovery.step("Task IDs after a restore", "also skip IDs")
	zk1.Run(skip.command("mw server export") + " /backup/today exported; rm exported/version-2/log.*")
	zk1.Run(skip.command("mw server import") + " --data imported exported")
	zk1.Start("mw server --data imported --listen 127.0.0.1:3181")
	mustContain(t, zk1.With("MW_SERVERS=127.0.0.1:3181").Await("mw submit --detach true"), `^task-002\d{7}$`)
}

func restoreManualEnsemble(t *testing.T, m *manual) {
	bed, _, recovery := m.open(t, testbed.Config{Ports: manualPorts})
	all := createEnsemble(bed)
	zk1, zk2, zk3 := all[0], all[1], all[2]
	zk1.Await("mw submit --detach --name kept true")
	zk1.Run("mkdir /backup; mw server backup --data /var/lib/mw/server /backup/today; mw submit --detach --name lost true")

	t.Log("rehearse")
	lines := recovery.commands("Rehearse a manual restore", 5)
	zk1.Run(lines[0])
	server, master := zk1.Start(strings.TrimSuffix(lines[1], " &")), zk1.Start(lines[2]+"\nexec "+strings.TrimSuffix(lines[3], " &"))
	zk1.Await(lines[2] + "\n" + lines[4] + " > tasks; grep kept tasks && ! grep lost tasks && mw zk get /master")
	master.Stop()
	server.Stop()

	t.Log("restore an ensemble")
	const restore = "Restore an ensemble"
	recovery.step(restore, "1. Stop all members")
	runOn("systemctl stop mw-server", all...)
	recovery.step(restore, "2. Restore the backup on the member with the lowest ID")
	runOn(strings.Join(recovery.commands("Restore a packaged server", 5), "\n"), zk1)
	recovery.step(restore, "3. Give the other members empty data directories")
	runOn("mv /var/lib/mw/server /var/lib/mw/before", zk2, zk3)
	recovery.step(restore, "4. Start all members")
	runOn("systemctl start mw-server", all...)
	recovery.step(restore, "5. Wait until `mw server members` lists each member as leader or follower, and prints no note about voters")
	zk3.Await(hasThreeMembers + "; mw ps > tasks; grep kept tasks && ! grep lost tasks")

	t.Log("compare the members")
	zk3.Run("systemctl stop mw-server")
	zk1.Await("mw submit --servers zk1 --detach --name latest true")
	const quorum = "Recover from a lost quorum"
	recovery.step(quorum, "1. Stop the surviving members")
	runOn("systemctl stop mw-server", zk1, zk2)
	backup := recovery.step("Find the most up-to-date member", "Choose the highest term").command("mw server backup")
	if behind, ahead := logEnd(t, zk3, backup), logEnd(t, zk1, backup); slices.Compare(behind, ahead) >= 0 {
		t.Fatalf("the log of zk3 ends at %v, and the log of zk1 with a later write at %v", behind, ahead)
	}

	t.Log("lost quorum")
	runOn("rm -r /var/lib/mw/server", zk2, zk3)
	zk1.Run(recovery.step(quorum, "2. On that member").command("mw server standalone", "DIR", "/var/lib/mw/server"))
	runOn(recovery.commands("Restore a packaged server", 5)[3], zk1)
	zk1.Run(recovery.step(quorum, "3. Start that server").command("mw access renew"))
	installAccess(zk1, "renewed", zk1)
	zk1.Run("systemctl start mw-server")
	zk1.Await("mw ps | grep latest")
	recovery.step(quorum, "restart this server with the full member list. Then start the other servers")
	installAccess(zk1, ".", zk1)
	runOn("systemctl restart mw-server", all...)
	zk3.Await(hasThreeMembers + "; mw ps | grep latest")
}

// logEnd returns the term and the entry that the backup command prints for a stopped member.
func logEnd(t *testing.T, h *testbed.Host, backup string) []int {
	t.Helper()
	printed := h.Run(backup + " --data /var/lib/mw/server compared 2>&1")
	var term, entry int
	end := regexp.MustCompile(`term \d+ at entry \d+`).FindString(printed)
	if _, err := fmt.Sscanf(end, "term %d at entry %d", &term, &entry); err != nil {
		t.Fatalf("%s printed no end of its log: %s", h.Name, printed)
	}
	return []int{term, entry}
}

// recoverManualLosses causes each failure of the table "Manual recovery", and takes its action.
func recoverManualLosses(t *testing.T, m *manual) {
	bed, _, recovery := m.open(t, testbed.Config{Ports: manualPorts})
	servers := createEnsemble(bed)
	zk1, zk3, w1, stolen := servers[0], servers[2], bed.AddHost("w1"), bed.AddHost("w2")
	all := append(slices.Clone(servers), w1)
	zk1.Run("mw access issue --role worker w1 w2")
	installAccess(zk1, ".", w1, stolen)
	startUnit("mw-worker", w1)
	const table = "Manual recovery"

	t.Log("a worker's disk")
	recovery.step(table, "A worker's disk is lost | Start the worker with an empty `--data`")
	id := zk1.Run("mw submit --detach --name kept 'seq 100000'")
	zk1.Run("mw wait " + id + " > /dev/null; test $(mw logs " + id + " | wc -l) = 100000")
	zk1.Await("mw store verify") // waits for spooled uploads
	w1.Reinstall()
	installAccess(zk1, ".", w1)
	startUnit("mw-worker", w1)
	awaitTaskOn(zk1, "w1")
	zk1.Run("test $(mw logs " + id + " | wc -l) = 100000")

	t.Log("a member's data")
	recovery.step(table, "One ensemble member's data is lost | Start the member with an empty directory")
	zk3.Run("systemctl stop mw-server; rm -r /var/lib/mw/server; systemctl start mw-server")
	zk3.Await(hasThreeMembers + "; mw ps --servers zk3 | grep kept")

	t.Log("the blob store")
	const store, readInput = "/var/lib/mw-master/blobs", "echo saved > in; mw submit --input in 'cat in' | grep saved"
	zk1.Await("mw store set " + store)
	zk1.Await(readInput)
	runOn("rm -rf "+store, servers...)
	zk1.Await("(mw store || true) | grep missing")
	zk1.Run(recovery.step(table, "The blob store is lost").command("mw store set") + " " + store)
	zk1.Await(readInput)

	// The row refers to the security page, which has these commands.
	recovery.step(table, "An access file or the authority is lost | See [Lost or stolen credentials]")
	restartServers := func() {
		for _, h := range servers {
			h.Run("systemctl try-restart mw-server mw-master")
			h.Await("mw ps --servers " + h.Name)
		}
	}
	t.Log("an access file")
	stolen.Run("mw zk ls /")
	zk1.Run("mw access rotate --without w2")
	installAccess(zk1, "rotated", all...)
	restartServers()
	zk1.Run("mw access rotate --finish")
	installAccess(zk1, "finished", all...)
	restartServers()
	awaitRejected(stolen)
	awaitTaskOn(zk1, "w1")

	t.Log("the authority")
	zk1.Run("rm .config/mw/authority; mw ps; mw access new zk1,zk2,zk3; mkdir new")
	zk1.Run("mw access issue --out new --role server; mw access issue --out new --role worker w1")
	installAccess(zk1, "new", all...)
	runOn("systemctl try-restart mw-server mw-master", servers...)
	awaitTaskOn(zk1, "w1")
	zk1.Run("mw ps | grep kept")

	t.Log("all data")
	recovery.step(table, "If all data is lost and you have no backup, start the servers with empty directories")
	runOn("systemctl stop mw-server; rm -r /var/lib/mw/server", servers...)
	runOn("systemctl start mw-server", servers...)
	awaitTaskOn(zk1, "w1")
	zk1.Run("mw ps > tasks; ! grep kept tasks")
}

const zooKeeperUnit = `[Service]
User=zookeeper
Environment=JMXDISABLE=true "JVMFLAGS=-Xmx256m ` + reference.JVMFlags + `"
ExecStart=` + reference.ServerScript + ` start-foreground /etc/zookeeper/conf/zoo.cfg
SuccessExitStatus=143
`

const zooKeeperConfig = `tickTime=2000
initLimit=30
syncLimit=15
clientPort=2181
dataDir=/srv/zookeeper/data
dataLogDir=/srv/zookeeper/log
admin.enableServer=false
server.1=zk1:2888:3888
server.2=zk2:2888:3888
server.3=zk3:2888:3888
`

// wrapApacheCounter moves the task counter of an Apache ZooKeeper ensemble past its limit.
func wrapApacheCounter(t *testing.T, m *manual) {
	reference.Need(t)
	bed, _, recovery := m.open(t, testbed.Config{Ports: manualPorts})
	all := []*testbed.Host{bed.AddHost("zk1"), bed.AddHost("zk2"), bed.AddHost("zk3")}
	const section, servers = "Apache ZooKeeper", "MW_SERVERS=zk1:2181,zk2:2181,zk3:2181"
	queue := emptyQueue(t, 1<<31-10_000_000-2) // mw accepts two more tasks
	for i, h := range all {
		if _, err := apache.Write(h.Path("/srv/zookeeper/data"), queue); err != nil {
			t.Fatal(err)
		}
		h.WriteFile("/srv/zookeeper/data/myid", strconv.Itoa(i+1))
		h.WriteFile("/etc/zookeeper/conf/zoo.cfg", zooKeeperConfig)
		h.WriteFile("/etc/systemd/system/zookeeper.service", zooKeeperUnit)
		h.WriteFile("/etc/mw/mw.env", servers+"\n")
		h.Run("cd /srv/zookeeper; mkdir -p log/version-2; mv data/version-2/log.* log/version-2")
		h.Run("chown -R zookeeper: /srv/zookeeper /etc/zookeeper/conf/zoo.cfg; systemctl daemon-reload; systemctl start zookeeper")
	}
	var leader *testbed.Host
	for _, h := range all {
		if h.Await("exec 3<> /dev/tcp/127.0.0.1/2181; printf srvr >&3; grep ^Mode: <&3") == "Mode: leader" {
			leader = h
		}
	}
	if leader == nil {
		t.Fatal("the ensemble has no leader")
	}
	startUnit("mw-master", all...)
	startUnit("mw-worker", all[0])
	user := all[0].With(servers)
	user.Run("mw submit --key once 'echo ran >> /tmp/once'")
	running := user.Run("mw submit --detach 'echo started >> /tmp/starts; test $(wc -l < /tmp/starts) = 2 || sleep 600'")
	user.Await("test -s /tmp/starts")
	mustContain(t, user.Try("mw submit true").Stderr, "wrap-counter")
	doctor := "(" + recovery.step(section, "you can move the counter past the limit").command("mw doctor") + " || true) > found; cat found; "
	user.Run(doctor + "grep ^counter found")

	recovery.step(section, "1. Stop ZooKeeper. In an ensemble, stop the followers first and the leader last")
	followers := slices.DeleteFunc(slices.Clone(all), func(h *testbed.Host) bool { return h == leader })
	runOn("systemctl stop zookeeper", append(followers, leader)...)

	wrap := recovery.step(section, "2. On the leader")
	arguments := wrap.command("--log-dir") + " /srv/zookeeper/log /srv/zookeeper/data"
	leader.Run(wrap.command("mw server wrap-counter", "DATADIR", arguments, "NEWDIR", "/srv/new"))

	install := recovery.step(section, "3. On every member, move the `version-2` directories out of `dataDir` and `dataLogDir`")
	archive := leader.Run("set -o pipefail; cd " + install.command("NEWDIR/", "NEWDIR", "/srv/new") + "; tar -c . | base64")
	for _, h := range all {
		h.WriteFile("new.base64", archive)
		h.Run(`cd /srv/zookeeper; mv data/version-2 /srv/old-data; mv log/version-2 /srv/old-log
			mkdir data/version-2; base64 -d ~/new.base64 | tar -x -C data/version-2; chown -R zookeeper: data/version-2`)
	}

	logFile := recovery.step(section, "4. If `zoo.cfg` sets `dataLogDir`, move the copy's").command("log.")
	runOn("cd /srv/zookeeper; install -d -o zookeeper log/version-2; mv data/version-2/"+logFile+" log/version-2", all...)

	recovery.step(section, "5. Start ZooKeeper")
	runOn("systemctl start zookeeper", all...)

	recovery.step(section, "running tasks start over. Tasks, idempotency keys and the history are kept")
	user.Await("mw wait " + running)
	user.Run("mw submit --key once 'echo ran >> /tmp/once'; test $(wc -l < /tmp/once) = 1")
	mustContain(t, user.Run("id=$(mw submit --detach true); mw wait $id >&2; echo $id"), "^task--2147483648$")
	user.Run(doctor + "! grep ^counter found")
}

// emptyQueue returns Apache ZooKeeper's data for a queue whose next task has the given number.
func emptyQueue(t *testing.T, next task.Seq) *apache.State {
	tasks := tree.Record{
		Path: task.TasksPath, ACL: []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}},
		Czxid: 1, Mzxid: 1, Pzxid: 1, Ctime: time.Now().UnixMilli(),
		Creates: int32(next), Version: 1, Data: task.Keyed{Version: 1, Below: next}.Encode(),
	}
	znodes, err := tree.Load(1, slices.Values([]tree.Record{tasks}))
	if err != nil {
		t.Fatal(err)
	}
	return apache.FromTree(znodes, 1)
}
