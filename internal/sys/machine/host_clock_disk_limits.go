// Package machine describes the host that a process runs on: its clock, its data disk, and its
// limits on files and processes. "mw doctor" collects this description from every master and
// worker.
package machine

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A Machine describes a host as one process sees it. A zero field means unknown.
type Machine struct {
	Host      string    `json:"host,omitempty"`       // the host name
	Time      time.Time `json:"time,omitzero"`        // the host's clock at the time of the request
	Zone      string    `json:"zone,omitempty"`       // the host's time zone, such as Europe/Berlin
	Disk      *Disk     `json:"disk,omitempty"`       // the disk that holds the process's data; nil if the process stores no data
	OpenFiles int64     `json:"open_files,omitempty"` // the process's file descriptor limit
	Processes int64     `json:"processes,omitempty"`  // the process limit of its user or cgroup
}

// A Disk describes the file system that holds a directory.
type Disk struct {
	Dir  string `json:"dir"`            // the directory
	Kind string `json:"kind,omitempty"` // such as "tmpfs" or "nfs"; set only for volatile and network file systems
	Size int64  `json:"size"`           // the size in bytes
	Free int64  `json:"free"`           // the bytes that are available to unprivileged users

	// Logs is the number of Apache ZooKeeper transaction log files in Dir.
	Logs int `json:"logs,omitempty"`
}

// Here returns a description of this process's host. If dir is not empty, the result includes the
// disk that holds dir.
func Here(dir string) Machine {
	m := Machine{Time: time.Now(), Zone: zone("/etc/localtime"), OpenFiles: openFiles(), Processes: processLimit("/", os.Geteuid())}
	m.Host, _ = os.Hostname()
	if dir != "" {
		m.Disk = DiskOf(dir)
	}
	return m
}

// zone returns the name of the time zone that a symbolic link such as /etc/localtime points to. It
// returns "UTC" if the link does not exist.
func zone(link string) string {
	file, err := os.Readlink(link)
	if errors.Is(err, fs.ErrNotExist) {
		return "UTC"
	}
	_, name, _ := strings.Cut(file, "/zoneinfo/")
	return strings.TrimPrefix(name, "Etc/")
}

// Forgets reports whether the file system is volatile, so that a reboot erases it.
func (d *Disk) Forgets() bool { return d.Kind == "tmpfs" || d.Kind == "ramfs" }

// IsRemote reports whether the disk is a network file system.
func (d *Disk) IsRemote() bool { return d.Kind == "nfs" || d.Kind == "smb" || d.Kind == "9p" }

// Path is the HTTP route at which masters and workers serve a [Report]. It is available only on
// direct connections.
const Path = "/machine"

// A Report describes a master or worker and its host.
//
//mw:record Response to /machine: A description of a master or worker and its host, for `mw doctor`.
type Report struct {
	Machine
	Version string `json:"version,omitempty"` // the version of mw

	// Key is the file with which the process authenticates, or nil if it has no credentials.
	Key *KeyFile `json:"key,omitempty"`

	Certificate *KeyFile `json:"certificate,omitempty"` // the process's certificate, if it has its own file
	CA          *KeyFile `json:"ca,omitempty"`          // the process's trusted CAs, if they have their own file

	// APICertificate is the certificate of a master's HTTP API, or nil if the API has none of its own.
	APICertificate *KeyFile `json:"api_certificate,omitempty"`

	// RunAs is the user as which a worker runs commands. If it is empty, commands run as the
	// worker's own user and can read the worker's key file.
	RunAs string `json:"run_as,omitempty"`

	// FollowsAccountMode is true if the cluster's account mode overrides RunAs for verified owners.
	// Only the doctor of 1.6.0 reads it.
	FollowsAccountMode bool `json:"follows_account_mode,omitempty"`

	// LacksPrivateUmask is true if a worker was reloaded from a version that cannot set a command's umask.
	LacksPrivateUmask bool `json:"lacks_private_umask,omitempty"`

	// Lang is the value of LANG in the environment of a worker's commands.
	Lang string `json:"lang,omitempty"`

	// Watchers is the number of masters that would detect this process's death immediately, or nil
	// if unknown.
	Watchers *int `json:"watchers,omitempty"`

	// Registered is the age of a worker's registration in seconds, measured by the worker's clock.
	// Adding it to the creation time of the registration znode gives the current time on the
	// ZooKeeper server's clock.
	Registered float64 `json:"registered,omitempty"`
}

// DiskOf describes the file system that holds dir, or its nearest existing ancestor. It returns nil
// if the file system cannot be queried.
func DiskOf(dir string) *Disk {
	var s unix.Statfs_t
	err := unix.Statfs(dir, &s)
	for at := dir; err == unix.ENOENT && at != filepath.Dir(at); {
		at = filepath.Dir(at)
		err = unix.Statfs(at, &s)
	}
	if err != nil {
		return nil
	}
	block := int64(s.Bsize)
	return &Disk{Dir: dir, Kind: kindOf(&s), Size: int64(s.Blocks) * block, Free: int64(s.Bavail) * block}
}

// openFiles returns this process's file descriptor limit, or 0 if it is unknown or unlimited.
func openFiles() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil || limit.Cur > math.MaxInt64 {
		return 0
	}
	return int64(limit.Cur)
}
