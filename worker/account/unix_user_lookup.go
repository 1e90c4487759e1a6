// Package account lets a worker that runs as root prepare and check files on behalf of the
// unprivileged user that runs its commands. This package is part of mw's implementation, and may change in any release.
//
//	a, err := account.Find("mw")                // the value of --run-as
//	err = a.MakeWay("/var/lib/mw-worker")       // the user can traverse it, but not modify it
//	err = a.Do(func() error { … })              // runs with the user's file permissions
//	err = a.Own("/var/lib/mw-worker/scratch/x") // transfers a directory to the user
//
// # Ownership
//
//	root   the worker's directory and all its ancestors
//	user   the files of one command: its working directory, stdin and result
//
// The worker reads, copies and removes a command's files while other commands of the same user can
// still modify them, for example by replacing a file with a link to a secret. Code that handles
// these files must not follow symlinks out of the directory (use os.Root), and must check
// [MayRead].
//
// A nil *Account represents the user of this process.
package account

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// An Account is a Unix user other than root.
type Account struct {
	Name, Home string
	UID, GID   uint32
	Groups     []uint32 // all of the user's groups
}

// Find looks up an account given as USER or USER:GROUP. GROUP overrides the user's primary group.
// USER and GROUP can be numeric IDs. If GROUP is given, a numeric USER need not
// exist. Find fails if this process cannot run commands as that user.
func Find(text string) (*Account, error) {
	name, group, hasGroup := strings.Cut(text, ":")
	switch {
	case runtime.GOOS != "linux":
		return nil, errors.New("running commands as another user is only supported on Linux")
	case os.Geteuid() != 0:
		return nil, errors.New("only root can run commands as another user: start the worker as root")
	case name == "" || hasGroup && group == "":
		return nil, fmt.Errorf("%q is not USER or USER:GROUP", text)
	}
	a, err := find(name, hasGroup)
	if err != nil {
		return nil, err
	}
	if a.UID == 0 {
		return nil, fmt.Errorf("user %s has UID 0: choose an unprivileged user", name)
	}
	if hasGroup {
		if a.GID, err = findGroup(group); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// find looks up a user by name or ID. If hasGroup is true, an unknown numeric ID is accepted, with
// no groups and "/" as its home.
func find(name string, hasGroup bool) (*Account, error) {
	u, err := lookupUser(name)
	if err != nil && !errors.Is(err, errNoEntry) {
		return nil, err
	}
	if uid, notNumber := parseID(name); err != nil && hasGroup && notNumber == nil {
		return &Account{Name: name, Home: "/", UID: uid}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("this machine has no user %s: create it with useradd -r %[1]s", name)
	}
	groups, err := groupsOf(u)
	if err != nil {
		return nil, fmt.Errorf("groups of %s: %w", name, err)
	}
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := parseID(text)
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}
		ids = append(ids, id)
	}
	return &Account{Name: u.Username, Home: u.HomeDir, UID: ids[0], GID: ids[1], Groups: ids[2:]}, nil
}

func findGroup(name string) (uint32, error) {
	text, err := lookupGroup(name)
	if err == nil {
		return parseID(text)
	}
	if !errors.Is(err, errNoEntry) {
		return 0, err
	}
	gid, err := parseID(name)
	if err != nil {
		return 0, fmt.Errorf("this machine has no group %s", name)
	}
	return gid, nil
}

func parseID(text string) (uint32, error) {
	n, err := strconv.ParseUint(text, 10, 32)
	return uint32(n), err
}

// Credential returns the credentials for starting a process as the user, or nil for a nil Account.
func (a *Account) Credential() *syscall.Credential {
	if a == nil {
		return nil
	}
	return &syscall.Credential{Uid: a.UID, Gid: a.GID, Groups: a.Groups}
}

// Own makes the user the owner of path. It does not follow symlinks.
func (a *Account) Own(path string) error {
	if a == nil {
		return nil
	}
	return os.Lchown(path, int(a.UID), int(a.GID))
}

// MayRead reports whether the owner of dir is allowed to read a file that this process found in
// dir. The worker runs as root and can open any file. Without this check, the owner of dir could
// obtain a root-only file by hard-linking it into dir.
func MayRead(dir, file fs.FileInfo) bool {
	owner, ok := dir.Sys().(*syscall.Stat_t)
	of, ok2 := file.Sys().(*syscall.Stat_t)
	if !ok || !ok2 || owner.Uid == of.Uid || owner.Uid == uint32(os.Geteuid()) {
		return true
	}
	mode := file.Mode().Perm()
	return mode&0o004 != 0 || mode&0o040 != 0 && of.Gid == owner.Gid
}

// bits returns the user's permissions for a file with the given owner, group and mode, as a
// combination of unix.R_OK, W_OK and X_OK.
func (a *Account) bits(uid, gid, mode uint32) uint32 {
	switch {
	case uid == a.UID:
		mode >>= 6
	case gid == a.GID || slices.Contains(a.Groups, gid):
		mode >>= 3
	}
	return mode & 7
}

// ErrNoAccount is wrapped by the error of [FindPerson] if the machine does not have the account.
var ErrNoAccount = errors.New("its machine has no account")

// FindPerson looks up the account with exactly the given name. It rejects root and system accounts.
func FindPerson(name string) (*Account, error) {
	if _, err := lookupUser(name); errors.Is(err, errNoEntry) {
		return nil, fmt.Errorf("%w named %s", ErrNoAccount, name)
	}
	a, err := find(name, false)
	if err != nil {
		return nil, err
	}
	defs, _ := os.ReadFile("/etc/login.defs") // the file is optional
	if err := checkPerson(a, name, firstPersonUID(string(defs))); err != nil {
		return nil, err
	}
	return a, nil
}

func checkPerson(a *Account, name string, firstUID uint32) error {
	switch uid := a.UID; {
	case a.Name != name: // the lookup also accepts UIDs, and directory services may ignore case
		return fmt.Errorf("%w named %s", ErrNoAccount, name)
	// The other ranges are systemd's dynamic service users, and the UIDs of "nobody".
	case uid == 0, uid < firstUID, 61184 <= uid && uid <= 65519, uid == 65534, uid == 65535, uid >= 1<<32-2:
		return fmt.Errorf("%s is a system account (UID %d)", name, uid)
	}
	return nil
}

// firstPersonUID returns UID_MIN from the text of login.defs(5), or its default.
func firstPersonUID(defs string) uint32 {
	first := uint32(1000)
	for line := range strings.Lines(defs) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "UID_MIN" {
			if uid, err := parseID(f[1]); err == nil {
				first = uid
			}
		}
	}
	return first
}
