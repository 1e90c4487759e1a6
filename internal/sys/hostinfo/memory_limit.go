package hostinfo

import (
	"cmp"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// MemoryLimit returns the memory that a server in this process may use: the lower of GOMEMLIMIT and the cgroup's limit.
// Without either, it is half of the host's memory, because other processes need the rest. It is 0 if that is unknown.
func MemoryLimit() int64 {
	return memoryLimit(debug.SetMemoryLimit(-1), CgroupMemory(), Memory())
}

func memoryLimit(runtime, cgroup, host int64) int64 {
	limit := min(runtime, cmp.Or(cgroup, math.MaxInt64))
	if limit == math.MaxInt64 {
		return host / 2
	}
	return min(limit, cmp.Or(host, limit))
}

// CgroupMemory returns the lowest memory limit of this process's cgroups, of version 1 or 2, or 0 if there is none.
func CgroupMemory() int64 { return cgroupMemory(os.DirFS("/")) }

func cgroupMemory(root fs.FS) (lowest int64) {
	const unlimited = 1 << 62 // Version 1 has a huge number instead of "max".
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		mount, file := "sys/fs/cgroup", "memory.max"
		if slices.Contains(strings.Split(controllers, ","), "memory") {
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		} else if controllers != "" {
			continue
		}
		for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join(mount, dir, file))
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 && n < unlimited {
				lowest = min(n, cmp.Or(lowest, n))
			}
			if dir == "/" {
				break
			}
		}
	}
	return lowest
}
