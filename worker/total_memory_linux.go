package worker

import (
	"math"
	"os"
	"path"
	"strconv"
	"strings"
)

// cgroupMemory returns the lowest memory limit of this process's v2 cgroups, in bytes.
func cgroupMemory() int64 {
	total := int64(math.MaxInt64)
	groups, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/")
		for dir := path.Clean("/" + group); ok; dir = path.Dir(dir) {
			text, _ := os.ReadFile("/sys/fs/cgroup" + path.Join(dir, "memory.max"))
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
				total = min(total, n)
			}
			if dir == "/" {
				break
			}
		}
	}
	return total
}
