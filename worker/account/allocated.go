package account

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// maxNameLength is the longest user name that useradd accepts.
const maxNameLength = 32

// Derive returns the account of an owner to whom the cluster has allocated an ID. The account's primary group is
// private, and the groups of a become its supplementary groups. Derive fails if another user of this machine has
// the ID.
func (a *Account) Derive(owner string, id uint32, home string) (*Account, error) {
	derived := &Account{Name: allocatedName(owner, id), Home: home, UID: id, GID: id}
	derived.Groups = append([]uint32{a.GID}, a.Groups...)
	slices.Sort(derived.Groups)
	derived.Groups = slices.Compact(derived.Groups)

	holder, err := lookupUser(strconv.Itoa(int(id)))
	switch {
	case errors.Is(err, errNoEntry):
		if _, err := lookupUser(derived.Name); err == nil { // for example, from an earlier cluster
			derived.Name = numberedName(id)
		}
	case err != nil:
		return nil, err
	case holder.Username == numberedName(id):
		derived.Name = holder.Username
	case holder.Username != derived.Name:
		return nil, fmt.Errorf("the Unix ID %d of %s belongs to the user %s on its machine; give that user another ID", id, owner, holder.Username)
	}
	if err := derived.Do(func() error { return nil }); err != nil {
		return nil, fmt.Errorf(`it cannot use the Unix ID %d, which its container may not map; see "mw cluster accounts": %w`, id, err)
	}
	return derived, nil
}

// allocatedName returns mw-OWNER, or mw_ID if that would not be a portable user name.
func allocatedName(owner string, id uint32) string {
	name := "mw-" + owner
	if len(name) > maxNameLength || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
		return numberedName(id)
	}
	return name
}

func numberedName(id uint32) string { return "mw_" + strconv.Itoa(int(id)) }

// registering serializes the calls of useradd, which fails if it cannot lock /etc/passwd.
var registering sync.Mutex

// Register adds a derived account to the machine's user database, unless it is listed. Commands run without that
// entry, but programs such as whoami and ssh need it.
func (a *Account) Register() error {
	registering.Lock()
	defer registering.Unlock()
	id := strconv.Itoa(int(a.UID))
	if _, err := lookupUser(id); !errors.Is(err, errNoEntry) {
		return err
	}
	if _, err := exec.LookPath("useradd"); err != nil {
		return a.appendEntries(id)
	}
	_, err := lookupGroup(id)
	if errors.Is(err, errNoEntry) {
		_, err = query("groupadd", "--gid", id, a.Name)
	}
	if err != nil {
		return err
	}
	// Without --no-log-init, a high ID would extend /var/log/lastlog to hundreds of gigabytes.
	_, err = query("useradd", "--system", "--no-log-init", "--no-create-home", "--uid", id, "--gid", id,
		"--home-dir", a.Home, "--shell", "/bin/sh", a.Name)
	return err
}

// appendEntries registers the account in a container image that has no useradd.
func (a *Account) appendEntries(id string) error {
	if strings.ContainsAny(a.Home, ":\n") {
		return fmt.Errorf("the path %q has a colon or a line break", a.Home)
	}
	if err := appendLine("/etc/group", a.Name+":x:"+id+":"); err != nil {
		return err
	}
	return appendLine("/etc/passwd", strings.Join([]string{a.Name, "*", id, id, "", a.Home, "/bin/sh"}, ":"))
}

// appendLine adds a line to a file, unless the file has that line.
func appendLine(path, line string) error {
	text, err := os.ReadFile(path)
	lines := strings.Split(string(text), "\n")
	if err != nil || slices.Contains(lines, line) {
		return err
	}
	if lines[len(lines)-1] != "" {
		line = "\n" + line
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}
