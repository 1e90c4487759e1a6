package socket

import (
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"
	"syscall"
)

// taskAccount is the system account in which the manual, the packages and "mw cluster" run tasks.
const taskAccount = "mw"

func isOwnOrRoot(uid int) bool { return uid == 0 || uid == os.Geteuid() }

// packagedServerDir is the RuntimeDirectory of the unit mw-server. Only root can create it, and systemd gives it to the
// server's account, which is a dynamic user without an entry in /etc/passwd.
const packagedServerDir = "/run/mw-server"

// InstalledServers returns the accounts that root has set up to run a server: the account of the running unit
// mw-server, and the account of Apache ZooKeeper's packages.
func InstalledServers() []int { return installedServers(packagedServerDir) }

func installedServers(runtimeDir string) (uids []int) {
	if info, err := os.Stat(runtimeDir); err == nil {
		uids = append(uids, int(info.Sys().(*syscall.Stat_t).Uid))
	}
	if account, err := user.Lookup("zookeeper"); err == nil {
		if uid, err := strconv.Atoi(account.Uid); err == nil {
			uids = append(uids, uid)
		}
	}
	return uids
}

// isService reports whether only root can start processes in an account. That excludes "nobody", which unrelated
// programs share, and the account of tasks.
func isService(uid int) bool {
	const firstDynamic, lastDynamic = 61184, 65519 // systemd's DynamicUser=
	var isSystem bool
	if runtime.GOOS == "darwin" {
		isSystem = uid < 500
	} else {
		isSystem = uid < min(1000, firstPersonUID()) || firstDynamic <= uid && uid <= lastDynamic
	}
	if uid < 0 || !isSystem {
		return false
	}
	name := AccountName(uid)
	return name != taskAccount && name != "nobody" // On older systems, nobody has the ID 99.
}

// AccountName returns the name of an account for a message.
func AccountName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "user " + strconv.Itoa(uid)
}

// firstPersonUID returns UID_MIN from login.defs(5), or its default.
func firstPersonUID() int {
	defs, _ := os.ReadFile("/etc/login.defs") // The file is optional.
	for line := range strings.Lines(string(defs)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "UID_MIN" {
			if uid, err := strconv.Atoi(f[1]); err == nil {
				return uid
			}
		}
	}
	return 1000
}
