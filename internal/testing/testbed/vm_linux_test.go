package testbed

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/reference"
)

const initVM = "mw cluster init --systemd --address 127.0.0.1 -- --slots 4"

// A boot takes long, so the subtests share one machine.
func TestInteropVM(t *testing.T) {
	reference.Interop(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("the machine is an amd64; not tested: a host with its own kernel")
	}
	release, err := upgrade.Program(upgrade.Previous())
	if err != nil {
		t.Fatal(err)
	}
	vm := NewVM(t, map[string]string{"old": release, "new": filepath.Join(Repository(t), "bin", "mw")})
	t.Run("reload", func(t *testing.T) { testReload(t, vm.For(t)) })
	vm.Run("install /opt/new /usr/local/bin/mw; sync; " + initVM)
	vm.Run("systemctl restart mw-worker") // An upgrade only reloads the worker, which keeps the settings of its old unit.
	for _, test := range []struct {
		name string
		run  func(*testing.T, *VM)
	}{
		{"settings", testSettings}, {"CPU shares", testCPUShares}, {"defaults", testHostDefaults}, {"no reserve", testNoReserve}, {"reserve", testReserve},
		{"shared daemon", testSharedDaemon}, {"kill daemons", testKillDaemons},
		{"power cut", testPowerCut}, {"hung mount", testHungMount}, {"clock step", testClockStep},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, vm.For(t)) })
	}
}

// submit submits a command without waiting, and returns the task's ID.
func submit(vm *VM, flags, command string) string {
	vm.t.Helper()
	return vm.Run("mw submit --detach " + flags + " " + Quote(command) + " 2> /dev/null")
}

// start submits a command that runs the script and then waits. The returned function lets the command finish, and checks
// that it succeeds in its first attempt.
func start(vm *VM, flags, script string) (finish func()) {
	vm.t.Helper()
	dir := vm.Run("dir=$(mktemp -d); chmod 777 $dir; mkfifo -m 666 $dir/finish; echo $dir")
	id := submit(vm, flags, script+"\ntouch "+dir+"/ready; read _ < "+dir+"/finish; /bin/true")
	vm.Await("test -e " + dir + "/ready")
	return func() {
		vm.t.Helper()
		expect(vm.t, vm.Run("mw status "+id), `attempt 1 +running`)
		expect(vm.t, vm.Run("echo > "+dir+"/finish; mw wait "+id+"; mw status "+id), `attempt 1 +done`)
	}
}

func expect(t testing.TB, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Fatalf("no match for %q in:\n%s", pattern, text)
	}
}

// watchServices fails the test if one of mw's services restarts during it.
func watchServices(t *testing.T, vm *VM) {
	const script = "systemctl show --property MainPID mw-server mw-master mw-worker; pgrep task-guard"
	before := vm.Run(script)
	t.Cleanup(func() {
		if after := vm.Run(script); after != before {
			t.Errorf("the processes have changed from\n%s\nto\n%s", before, after)
		}
	})
}

// daemon is a command that leaves a process with a new session and title. Setting the title overwrites the environment.
const daemon = `perl -MPOSIX -e 'pipe R, W; if (fork) { close W; <R>; exit } setsid; $0 = "the-daemon"; close W; sleep' > /dev/null 2>&1`

const countDaemons = "pgrep -cf '^the-daemon'"

func testReload(t *testing.T, vm *VM) {
	vm.Run("install /opt/old /usr/local/bin/mw; " + initVM)
	running := []func(){start(vm, "", ""), start(vm, "--mem 50M", "")}
	for _, count := range []string{"1", "2"} { // from the release, and then from the working tree; each starts one more task
		vm.Run("install /opt/new /usr/local/bin/mw; systemctl reload mw-worker")
		vm.Await("test $(journalctl --unit mw-worker | grep -c 'worker reloaded') = " + count)
		running = append(running, start(vm, "", "grep -q tasks/mw- /proc/self/cgroup || exit 1"))
		if count == "1" {
			vm.Run("mw submit " + Quote(daemon))
		}
		expect(t, vm.Run(countDaemons), "^1$")
	}
	for _, finish := range running {
		finish()
	}
	vm.Await("! " + countDaemons)
}

func testSettings(t *testing.T, vm *VM) {
	show := Quote(`cd /sys/fs/cgroup$(cut -d: -f3 /proc/self/cgroup); sleep 1; echo $(cat cpu.weight cpu.max memory.max /proc/self/oom_score_adj)`)
	expect(t, vm.Run("mw submit --cpus 3 "+show), `(?m)^300 max \d+ max 0$`)
	expect(t, vm.Run("mw submit "+show), `(?m)^100 max \d+ max 0$`)
	expect(t, vm.Run("mw submit --mem 64M "+show), `(?m)^100 max \d+ 67108864 0$`)
	expect(t, vm.Run("for pid in $(pgrep -x 'mw|task-guard'); do cat /proc/$pid/oom_score_adj; done | sort -u"), `^-900$`)
	expect(t, vm.Run("mw submit 'id -u; choom -n 100 cat /proc/self/oom_score_adj'"), `(?m)^[1-9]\d*\s+100$`)
}

// cpuShare runs two busy commands on the machine's only CPU, and returns the percentage that the second one gets.
func cpuShare(vm *VM, flags, prefix string) int {
	vm.t.Helper()
	const loop = `perl -e '$0 = shift; 1 while 1' `
	ids := submit(vm, "", loop+"busy-1") + " " + submit(vm, flags, prefix+" "+loop+"busy-2")
	vm.Await("test $(pgrep -cf '^busy-') = 2")
	share, err := strconv.Atoi(vm.Run(`used() { for n in 1 2; do cut -d' ' -f1 /proc/$(pgrep -f ^busy-$n)/schedstat; done; }
		set -- $(used; sleep 5; used); echo $((100 * ($4 - $2) / ($4 - $2 + $3 - $1)))`))
	vm.check(err)
	vm.Run("mw cancel " + ids + "; ! mw wait " + ids)
	vm.Await("! pgrep -f '^busy-'")
	vm.t.Logf("with %q, the command gets %d%% of the CPU", flags+prefix, share)
	return share
}

// The manual states that --cpus ranks commands, and that nice does not.
func testCPUShares(t *testing.T, vm *VM) {
	if share := cpuShare(vm, "--cpus 3", ""); share < 65 {
		t.Errorf("a command with --cpus 3 gets %d%% of the CPU, want about 75%%", share)
	}
	if share := cpuShare(vm, "", "nice -n 19"); share < 35 {
		t.Errorf("a command with nice gets %d%% of the CPU, want about 50%%", share)
	}
}

// By default, a task's daemon ends with the task, even on a busy worker.
func testHostDefaults(t *testing.T, vm *VM) {
	other := start(vm, "", "")
	expect(t, vm.Run("mw submit "+Quote(daemon)), "killed 1 process")
	expect(t, vm.Try(countDaemons).Stdout, "^0")
	other()
}

// Without a reserve, a task can use most of the machine's memory.
func testNoReserve(t *testing.T, vm *VM) {
	expect(t, vm.Run("cd /sys/fs/cgroup/system.slice/mw-worker.service/mw-*-tasks; cat memory.max pids.max"), `^max\s+max$`)
	vm.Run("mw submit " + Quote(`perl -e 'vec($x, 1150 << 20, 8) = 1'`))
}

func testReserve(t *testing.T, vm *VM) {
	vm.Run(initVM + " --reserve-mem 384M")
	const score = " 'sleep 1; cat /proc/self/oom_score_adj' 2> /dev/null"
	expect(t, vm.Run("mw submit"+score+"; mw submit --mem 64M"+score), `^500\s+0$`)
	t.Run("leak", func(t *testing.T) { testLeak(t, vm.For(t)) })
	t.Run("fork loop", func(t *testing.T) { testForkLoop(t, vm.For(t)) })
}

func testLeak(t *testing.T, vm *VM) {
	const leak = `perl -e 'push @all, "x" x (1e7 + $_) for 1 .. 1e6'`
	watchServices(t, vm)
	small := start(vm, "", "")
	// This task has more than half of the memory, so it is larger than the leak can become.
	large := start(vm, "--mem 700M", `mkfifo full; perl -e 'vec($x, 600e6, 8) = 1; open F, ">full"; close F; sleep' & cat full; trap 'kill $! || exit 1' EXIT`)

	status := vm.Run("id=" + submit(vm, "", leak) + "; mw wait $id || mw status $id")
	expect(t, status, `(?s)attempt 1 +failed.*host ran out of memory`)
	large()
	small()
	status = vm.Run("id=" + submit(vm, "--mem 50M", leak) + "; mw wait $id || mw status $id")
	expect(t, status, `(?s)attempt 1 +failed.*used more than its --mem 50M`)
	expect(t, vm.Run("id="+submit(vm, "", "exit 3")+"; mw wait $id || mw status $id | grep -c 'out of memory' || true"), `(?m)^0$`)
}

func testForkLoop(t *testing.T, vm *VM) {
	watchServices(t, vm)
	other := start(vm, "", "")
	id := submit(vm, "", `perl -MPOSIX -e '$0 = "fork-loop"; $SIG{TERM} = "IGNORE"; while (1) { setsid; defined fork or sleep 300 }'`)
	vm.Await("grep -v '^max 0' /sys/fs/cgroup/system.slice/mw-worker.service/mw-*-tasks/*/pids.events")
	expect(t, vm.Run("mw submit 'echo alive | cat'"), "alive")
	vm.Run("mw cancel " + id + "; ! mw wait " + id)
	vm.Await("! pgrep -f '^fork-loop'")
	other()
}

// Concurrent tasks can share a daemon, as they share an SSH connection with ControlPersist.
func testSharedDaemon(t *testing.T, vm *VM) {
	vm.Run(initVM + " --kill-daemons=false")
	other := start(vm, "", "")
	vm.Run("mw submit " + Quote(daemon))
	expect(t, vm.Run("mw submit --mem 64M "+Quote(daemon)), "killed 1 process")
	expect(t, vm.Run(countDaemons), "^1$")
	other()
	vm.Await("! " + countDaemons)
}

func testKillDaemons(t *testing.T, vm *VM) {
	expect(t, vm.Try("timeout 60 mw worker --name terminal --kill-daemons 2>&1").Stdout, "--kill-daemons needs cgroups")
	vm.Run(initVM + " --kill-daemons; sync")
	other := start(vm, "", daemon)
	expect(t, vm.Run("mw submit "+Quote(daemon)), "killed 1 process")
	expect(t, vm.Run(countDaemons), "^1$")
	other()
	expect(t, vm.Try(countDaemons).Stdout, "^0")
}

func testPowerCut(t *testing.T, vm *VM) {
	running := submit(vm, "", `test $MW_ATTEMPT = 2 || { touch /tmp/running; sleep 1d; }`)
	vm.Await("test -e /tmp/running")
	done := submit(vm, "", `echo 4711 > "$MW_RESULT"`)
	vm.Run("mw wait " + done)
	accepted := submit(vm, "--after "+running, "true")
	vm.PowerOff()

	vm.PowerOn()
	expect(t, vm.Await("mw results "+done), "4711")
	expect(t, vm.Run("mw wait "+accepted+"; mw status "+running), `attempt 2 +done`)
}

// A file server is down at boot. The worker still starts, and is still ordered after the other mounts.
func testHungMount(t *testing.T, vm *VM) {
	vm.Run(`printf '#!/bin/sh\nsleep infinity\n' > /sbin/mount.nfs; chmod +x /sbin/mount.nfs
		mkdir -p /srv/export; echo shared > /srv/export/file
		printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sleep 30\n' > /etc/systemd/system/slow.service
		printf '%s\n' 'localhost:/archive /archive nfs bg 0 0' '/archive/old /old none bind,nofail,_netdev 0 0' \
			'/srv/export /shared none bind,nofail,_netdev,x-systemd.requires=slow.service 0 0' > /etc/fstab; sync`)
	vm.PowerOff()
	vm.start()
	vm.Await("systemctl is-active mw-worker")
	expect(t, vm.Try("systemctl is-active archive.mount").Stdout, "^activating")
	expect(t, vm.Await("mw submit 'cat /shared/file'"), "shared")

	// Stopping both units in one transaction orders them as a shutdown does.
	id := submit(vm, "", "touch /tmp/reading; sleep 10; cat /shared/file")
	vm.Await("test -e /tmp/reading")
	vm.Run(`printf '[Unit]\nConflicts=mw-worker.service mw-mounts.target shared.mount\nAfter=shared.mount\n' > /run/systemd/system/down.target
		systemctl start down.target; ! test -e /shared/file`)
	expect(t, vm.Run("mw status "+id), `attempt 1 +done`)
	vm.Run("rm /etc/fstab; sync")
	vm.PowerOff()
	vm.PowerOn()
	vm.Await("mw submit true")
}

func testClockStep(t *testing.T, vm *VM) {
	at := func(offset string) string { return "--at $(date -u -d '" + offset + "' +%FT%TZ)" }
	vm.Run("date -s '+2 days'; mw submit true; date -s '-2 days'")
	later := submit(vm, at("+1 day"), "true")
	due := vm.Run("date -d '+30 seconds' +%s")
	vm.Run("mw submit " + at("@"+due) + " 'test $(date +%s) -ge " + due + "'")
	if status := vm.Run("mw status " + later); strings.Contains(status, "attempt 1") {
		t.Errorf("a task has started a day early:\n%s", status)
	}
	expect(t, vm.Try("mw doctor").Stdout, `(?m)^clocks`)
}
