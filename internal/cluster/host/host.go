// Package host runs one machine of a cluster that "mw cluster" manages. It keeps the machine's settings
// and credentials in a directory, and starts the ordinary server, master and worker with them.
//
//	host.json          the settings and the host's secret; written by "mw cluster init" and "join"
//	grant.json         the cluster's latest grant; a host has joined once this file exists
//	access             the access file with the host's role
//	master.access      on a server: the master's access file
//	worker.access      on a server: the worker's access file
//	authority          on a server: a copy of the authority, for "mw access issue"
//	ca.pem             the CA's certificate, which is public
//	admin-login.json   on a server: the administrator's login
//	environment        variables for the systemd units
//	worker.unit        the unit with which the worker has started, which a later release may have replaced
//	server, master, worker, blobs   data directories
//	drill              the copy of a backup, while "mw cluster restore --drill" runs
//
// All files are replaced atomically. The credentials are derived from the grant at every start, so a
// crash at any point is repaired by the next start.
package host

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/sys/filetree"
)

// These are the files in a host's directory.
const (
	AccessFile = "access"
	CAFile     = "ca.pem"
	LoginFile  = "admin-login.json"

	settingsFile     = "host.json"
	grantFile        = "grant.json"
	masterAccessFile = "master.access"
	workerAccessFile = "worker.access"
	authorityFile    = "authority"
	environmentFile  = "environment"
	startedUnitFile  = "worker.unit"
)

// A Host holds a machine's settings.
type Host struct {
	Dir string `json:"-"`

	Name    string      `json:"name"`
	Role    enroll.Role `json:"role"`
	Secret  string      `json:"secret"`
	TokenCA string      `json:"token_ca,omitempty"` // the CA hash in the join tokens when the host joined

	First       bool `json:"first,omitempty"`       // "mw cluster init" has started on this host
	Initialized bool `json:"initialized,omitempty"` // "mw cluster init" has completed on this host

	Aliases     []string `json:"aliases,omitempty"` // further names for the API's certificate
	NoWorker    bool     `json:"no_worker,omitempty"`
	WorkerFlags []string `json:"worker_flags,omitempty"`
	Systemd     bool     `json:"systemd,omitempty"`
	Temporary   bool     `json:"temporary,omitempty"`

	earlierWorkerFlags []string // as [Open] has read them
}

// Open reads the settings in dir. If there are none, it returns a host with a new secret.
func Open(dir string) (*Host, error) {
	h := &Host{Dir: dir, Secret: rand.Text()}
	if err := h.readJSON(settingsFile, h); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	h.earlierWorkerFlags = h.WorkerFlags
	return h, nil
}

// Path returns the path of a file in the host's directory.
func (h *Host) Path(name string) string { return filepath.Join(h.Dir, name) }

// Has reports whether a file exists in the host's directory.
func (h *Host) Has(name string) bool {
	_, err := os.Stat(h.Path(name))
	return err == nil
}

// Joined reports whether the host belongs to a cluster.
func (h *Host) Joined() bool { return h.Has(grantFile) }

// Save stores the settings.
func (h *Host) Save() error { return h.writeJSON(settingsFile, h) }

// ErrRunning means that another process has locked the host's directory.
var ErrRunning = errors.New("this host is already running")

// Lock creates the directory, and reserves it until the result is closed or the process is replaced.
func (h *Host) Lock() (*os.File, error) {
	if err := h.createDir(); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(h.Path("lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
		return f, nil
	}
	f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrRunning
	}
	return nil, fmt.Errorf("%s: %w", h.Dir, err)
}

func (h *Host) createDir() error {
	if h.Has(".") {
		return nil
	}
	if err := os.MkdirAll(h.Dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(h.Dir, 0o755) // Tasks run below the directory as other users, so the umask must not apply.
}

// Forget deletes the credentials and settings of a removed host.
func (h *Host) Forget() error {
	if err := h.Leave(); err != nil {
		return err
	}
	return h.remove(environmentFile, startedUnitFile, settingsFile)
}

// Leave deletes what the host has received from the cluster, so that it can join again with its settings. It moves
// the server's data aside, because that data belongs to the old member ID.
func (h *Host) Leave() error {
	if _, err := setAside(h.Path("server"), "removed"); err != nil {
		return err
	}
	h.Secret = rand.Text()
	return h.remove(AccessFile, masterAccessFile, workerAccessFile, authorityFile, LoginFile, grantFile)
}

// setAside renames a directory, and returns its new path, or "" if there is no such directory.
func setAside(dir, label string) (string, error) {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	aside := dir + "." + label + "-" + time.Now().UTC().Format("20060102-150405")
	return aside, os.Rename(dir, aside)
}

func (h *Host) remove(names ...string) error {
	for _, name := range names {
		if err := os.RemoveAll(h.Path(name)); err != nil {
			return err
		}
	}
	return nil
}

func (h *Host) readJSON(name string, into any) error {
	data, err := os.ReadFile(h.Path(name))
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(strings.TrimPrefix(string(data), "\ufeff")), into); err != nil {
		return fmt.Errorf("read %s: %w", h.Path(name), err)
	}
	return nil
}

func (h *Host) writeJSON(name string, value any) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return WriteFile(h.Path(name), append(data, '\n'), 0o600)
}

// WriteFile replaces a file atomically and durably.
func WriteFile(path string, data []byte, mode fs.FileMode) error {
	dir := filepath.Dir(path)
	err := filetree.WriteAtomically(dir, "."+filepath.Base(path)+"-*", path, func(f *os.File) error {
		_, err := f.Write(data)
		return errors.Join(err, f.Chmod(mode), f.Sync())
	})
	_ = filetree.SyncDir(dir) // Some file systems cannot sync a directory.
	return err
}
