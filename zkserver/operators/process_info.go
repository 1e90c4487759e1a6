package operators

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/mwqueue/mw/internal/sys/procmetrics"
	"golang.org/x/sys/unix"
)

// reportedVersion is the ZooKeeper version that the server reports. Its date format is the one that
// go-zookeeper can parse.
const reportedVersion = "3.9.4-mw, built on 01/01/2026 00:00 UTC"

// AddProcess fills in the report's fields about the process and the Go runtime. The need mask
// selects the expensive fields. r.Settings must already be set.
func (r *Report) AddProcess(need Need) {
	r.Version = cmp.Or(r.Version, reportedVersion)
	r.OpenFiles, r.MaxFiles = procmetrics.FileCounts()
	if need&NeedSizes != 0 {
		r.DataDirSize = dirSize(r.Settings.DataDir)
		r.LogDirSize = r.DataDirSize // the log is stored in the data directory
	}
	if need&NeedEnv != 0 {
		r.Env = processEnv()
	}
}

// dirSize is the size of the files in a directory, 0 if it cannot be read.
func dirSize(dir string) (size int64) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
	}
	return size
}

// processEnv returns the output of the "envi" command, with Apache ZooKeeper's keys. The java.*
// keys describe the Go runtime.
func processEnv() []Pair {
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	mib := func(n uint64) string { return fmt.Sprintf("%dMB", n>>20) }
	host, _ := os.Hostname()
	dir, _ := os.Getwd()
	name, home := os.Getenv("USER"), os.Getenv("HOME")
	if u, err := user.Current(); err == nil {
		name, home = u.Username, u.HomeDir
	}
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	system := map[string]string{"linux": "Linux", "darwin": "Mac OS X"}[runtime.GOOS]
	return []Pair{
		{Key: "zookeeper.version", Value: reportedVersion},
		{Key: "host.name", Value: host},
		{Key: "java.version", Value: runtime.Version()},
		{Key: "java.vendor", Value: "Go"},
		{Key: "java.home", Value: ""},
		{Key: "java.class.path", Value: ""},
		{Key: "java.library.path", Value: ""},
		{Key: "java.io.tmpdir", Value: filepath.Clean(os.TempDir())},
		{Key: "java.compiler", Value: "<NA>"},
		{Key: "os.name", Value: system},
		{Key: "os.arch", Value: runtime.GOARCH},
		{Key: "os.version", Value: strings.TrimSpace(string(release))},
		{Key: "user.name", Value: name},
		{Key: "user.home", Value: home},
		{Key: "user.dir", Value: dir},
		{Key: "os.memory.free", Value: mib(mem.HeapIdle - mem.HeapReleased)},
		{Key: "os.memory.max", Value: mib(uint64(debug.SetMemoryLimit(-1)))},
		{Key: "os.memory.total", Value: mib(mem.Sys - mem.HeapReleased)},
	}
}

// diskSpace returns the size of the file system that contains dir and the space available to this
// process, in bytes.
func diskSpace(dir string) (size, available float64, ok bool) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0, 0, false
	}
	return float64(s.Blocks) * float64(s.Bsize), float64(s.Bavail) * float64(s.Bsize), true
}
