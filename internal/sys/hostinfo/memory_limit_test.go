package hostinfo

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestMemoryLimit(t *testing.T) {
	const none = math.MaxInt64
	for _, tt := range []struct{ runtime, cgroup, host, want int64 }{
		{none, 0, 1000, 500},
		{none, 800, 1000, 800},
		{900, 800, 1000, 800},
		{900, 0, 1000, 900},
		{5000, 0, 1000, 1000},
		{900, 0, 0, 900},
		{none, 0, 0, 0},
	} {
		if got := memoryLimit(tt.runtime, tt.cgroup, tt.host); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}

func TestCgroupMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"version 2, limited by a parent": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "700\n",
		}, 700},
		"version 1, in a container": {map[string]string{
			"proc/self/cgroup": "5:cpu:/x\n4:memory:/docker/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "512\n",
		}, 512},
		"version 1, unlimited": {map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 0},
		"no cgroups": {},
	} {
		root := make(fstest.MapFS)
		for path, text := range tt.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupMemory(root); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}
