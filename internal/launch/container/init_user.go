package container

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// homePath is the home directory of a user for whom the image has none. It is deleted with the container.
const homePath = "/.mw/home"

// An identity is the account that runs a command in Docker. Docker does not add an account to the image,
// so init starts as root, adds the account, and switches to it before it contacts the worker.
type identity struct {
	Name     string
	UID, GID int
	Groups   []int
}

// initValue returns the value of initVariable. The identity is part of that value, so that an init that
// cannot switch accounts fails instead of running the command as root.
func (id identity) initValue() string {
	data, _ := json.Marshal(id)
	return controlPath + " " + string(data)
}

// enterAccount switches to the identity in a value of initVariable, if it has one, and returns the path of
// the control directory.
func enterAccount(value string) (control string, err error) {
	control, encoded, ok := strings.Cut(value, " ")
	if !ok {
		return control, nil
	}
	var id identity
	if err := json.Unmarshal([]byte(encoded), &id); err != nil {
		return "", err
	}
	name, home := id.register("/etc")
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		_ = stream.Chown(id.UID, id.GID) // so that the command can open /dev/stdout
	}
	err = errors.Join(id.createHome(homePath), syscall.Setgroups(id.Groups), syscall.Setgid(id.GID), syscall.Setuid(id.UID))
	if err != nil {
		return "", fmt.Errorf("switch to user %d: %w", id.UID, err)
	}
	home = chooseHome(os.Getenv("HOME"), home)
	return control, errors.Join(os.Setenv("HOME", home), os.Setenv("USER", name), os.Setenv("LOGNAME", name))
}

// createHome creates the home directory. It does not change an existing directory, which may belong to the host.
func (id identity) createHome(path string) error {
	if !isInImage(path) {
		return fmt.Errorf("%s is reserved for mw, but leads to a link or a mount", path)
	}
	if err := os.Mkdir(path, 0o700); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Lchown(path, id.UID, id.GID)
}

// chooseHome returns the first candidate that this process can write to, or else homePath.
func chooseHome(candidates ...string) string {
	for _, dir := range candidates {
		if dir != "/" && unix.Access(dir, unix.W_OK|unix.X_OK) == nil {
			return dir
		}
	}
	return homePath
}

// register adds the user and the group to the files in etc, unless the image has their IDs. It returns the
// user's name and home directory.
func (id identity) register(etc string) (name, home string) {
	const homeField = 5
	_ = os.Mkdir(etc, 0o755)
	ensureEntry(etc+"/group", id.Name, id.GID, "")
	user := ensureEntry(etc+"/passwd", id.Name, id.UID, strconv.Itoa(id.GID), "", homePath, "/bin/sh")
	return user[0], user[homeField]
}

// ensureEntry returns the fields of the entry with the given ID in a passwd or group file. It appends the
// entry if it is missing. Most commands need no entry, so a file that cannot be changed is not an error.
func ensureEntry(path, name string, id int, rest ...string) []string {
	const idField = 2
	entry := append([]string{name, "x", strconv.Itoa(id)}, rest...)
	data, _ := os.ReadFile(path)
	isUsable := name != "" && !strings.ContainsAny(name, ":\n")
	for line := range strings.Lines(string(data)) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		if len(fields) >= len(entry) && fields[idField] == entry[idField] {
			return fields
		}
		isUsable = isUsable && fields[0] != name
	}
	if !isUsable {
		entry[0] = "mw" + entry[idField]
	}
	line := strings.Join(entry, ":") + "\n"
	if len(data) > 0 && data[len(data)-1] != '\n' {
		line = "\n" + line
	}
	if !isInImage(path) {
		return entry
	}
	if f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NOFOLLOW, 0o644); err == nil {
		defer f.Close()
		_, _ = f.WriteString(line)
	}
	return entry
}

// isInImage reports whether a file's directory is not a link, and neither the directory nor the file is a mount
// point. Otherwise the file may belong to the host, as with --dir /etc.
func isInImage(file string) bool {
	dir := filepath.Dir(file)
	mounts, _ := os.ReadFile("/proc/self/mounts")
	isMounted := func(path string) bool { return strings.Contains(string(mounts), " "+path+" ") }
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && !isMounted(dir) && !isMounted(file)
}
