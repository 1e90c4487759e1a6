package machine

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// kindOf returns the name of a volatile or network file system, and "" for any other. See statfs(2)
// for the magic numbers.
func kindOf(s *unix.Statfs_t) string {
	switch uint32(s.Type) {
	case unix.TMPFS_MAGIC:
		return "tmpfs"
	case unix.RAMFS_MAGIC:
		return "ramfs"
	case unix.NFS_SUPER_MAGIC:
		return "nfs"
	case unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return "smb"
	case unix.V9FS_MAGIC:
		return "9p"
	}
	return ""
}

// processLimit returns the limit on the number of processes, or 0 if there is none. It is the
// lowest of RLIMIT_NPROC and the pids.max values of this process's cgroup (v2) and its ancestors.
// RLIMIT_NPROC does not apply to user 0. The root parameter is the file system's root directory,
// which tests replace.
func processLimit(root string, user int) int64 {
	lowest := int64(math.MaxInt64)
	var limit unix.Rlimit
	if user != 0 && unix.Getrlimit(unix.RLIMIT_NPROC, &limit) == nil && limit.Cur < math.MaxInt64 {
		lowest = int64(limit.Cur)
	}
	own, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for line := range strings.Lines(string(own)) {
		path, unified := strings.CutPrefix(strings.TrimSpace(line), "0::/")
		if !unified || strings.HasPrefix(path, "..") { // the cgroup is outside this container's namespace
			continue
		}
		const top = "sys/fs/cgroup"
		for at := filepath.Join(top, path); strings.HasPrefix(at, top); at = filepath.Dir(at) {
			text, _ := os.ReadFile(filepath.Join(root, at, "pids.max"))
			// The file contains "max" if there is no limit.
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
				lowest = min(lowest, n)
			}
		}
	}
	if lowest == math.MaxInt64 {
		return 0
	}
	return lowest
}
