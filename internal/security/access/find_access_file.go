package access

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// None is the value of MW_ACCESS that disables the use of an access file.
const None = "none"

// systemPath is the machine-wide access file, used by system services.
const systemPath = "/etc/mw/access"

// Find returns the path of the access file to use, or "" if there is none. It returns the first of
// these that applies:
//
//   - the value of MW_ACCESS, or "" if that value is "none"
//   - $CREDENTIALS_DIRECTORY/access, which systemd provides, unless it holds at most a newline
//   - $XDG_CONFIG_HOME/mw/access, by default ~/.config/mw/access
//   - /etc/mw/access, if this process may read it
//
// Find does not parse the file. It returns an error if a location cannot be examined.
func Find() (path string, err error) {
	switch named := os.Getenv("MW_ACCESS"); named {
	case "":
	case None:
		return "", nil
	default:
		return named, nil // a missing file is reported when it is read
	}
	if dir := os.Getenv("CREDENTIALS_DIRECTORY"); dir != "" {
		path := filepath.Join(dir, "access")
		if info, err := os.Stat(path); err == nil && info.Size() > 1 {
			return path, nil
		}
	}
	if dir := ConfigDir(); dir != "" {
		path := filepath.Join(dir, "access")
		switch _, err := os.Stat(path); {
		case err == nil:
			return path, nil
		case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission):
			return "", err
		}
	}
	f, err := os.Open(systemPath)
	if err != nil {
		return "", nil
	}
	return systemPath, f.Close()
}

// Hidden returns the path of the machine-wide access file if this process lacks permission to read
// it, and "" otherwise.
func Hidden() string {
	f, err := os.Open(systemPath)
	if err == nil {
		f.Close()
	}
	if errors.Is(err, fs.ErrPermission) {
		return systemPath
	}
	return ""
}

// ConfigDir returns the directory for the user's access file and authority, or "" if the user has
// no home directory.
func ConfigDir() string {
	if dir := os.Getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "mw")
	}
	home, err := os.UserHomeDir()
	if err != nil || home == "" {
		return ""
	}
	return filepath.Join(home, ".config", "mw")
}

// OpenToOthers reports whether the file is world-readable, which lets any user on the machine
// assume its role.
func OpenToOthers(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Perm()&0o004 != 0
}
