package gpu

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The drivers list all of the host's GPUs in /proc and /sys, even inside a container. CUDA and ROCm
// number only the GPUs whose device files the process may open, so detection counts those.

// A device is a detected GPU.
type device struct {
	file string // the name of its device file, which is the same in all containers
	uuid string // "" if it is unknown
}

// findNVIDIA returns the usable NVIDIA GPUs, in the order of their PCI addresses.
func findNVIDIA(root string) (found []device) {
	// NVIDIA's libraries create missing device files on first use (driver README, "How and when are
	// the NVIDIA device files created?"). A host that has just booted may therefore have none.
	onHost := hasHostDevices(root)
	files, _ := filepath.Glob(filepath.Join(root, "proc/driver/nvidia/gpus/*/information"))
	for _, file := range files {
		if field(file, "GPU Excluded:") == "Yes" || field(file, "Blacklisted:") == "Yes" {
			continue
		}
		minor := field(file, "Device Minor:")
		err := mayOpen(root, "dev/nvidia"+minor)
		if minor != "" && (err == nil || onHost && errors.Is(err, fs.ErrNotExist)) {
			found = append(found, device{"nvidia" + minor, field(file, "GPU UUID:")})
		}
	}
	return found
}

// findAMD returns the usable AMD GPUs. A topology node with the ID 0 is a CPU. A device
// cgroup makes the nodes of forbidden GPUs unreadable.
func findAMD(root string) (found []device) {
	if mayOpen(root, "dev/kfd") != nil {
		return nil
	}
	nodes, _ := filepath.Glob(filepath.Join(root, "sys/class/kfd/kfd/topology/nodes/*"))
	slices.SortStableFunc(nodes, func(a, b string) int { return len(a) - len(b) }) // numerically
	for _, node := range nodes {
		id := field(filepath.Join(node, "gpu_id"), "")
		minor := field(filepath.Join(node, "properties"), "drm_render_minor ")
		if id != "" && id != "0" && mayOpen(root, "dev/dri/renderD"+minor) == nil {
			found = append(found, device{file: "renderD" + minor})
		}
	}
	return found
}

// mayOpen checks a device file against its mode and the device cgroup. It does not open the file,
// because that initializes the GPU and can take seconds.
func mayOpen(root, name string) error {
	return unix.Access(filepath.Join(root, name), unix.R_OK|unix.W_OK)
}

// hasHostDevices reports whether /dev is the host's device file system. Containers have a tmpfs
// there.
func hasHostDevices(root string) (host bool) {
	mounts, _ := os.ReadFile(filepath.Join(root, "proc/self/mounts"))
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 2 && f[1] == "/dev" {
			host = f[2] == "devtmpfs" // a later mount hides an earlier mount
		}
	}
	return host
}

// field returns the rest of the file's first line that starts with prefix, or "".
func field(file, prefix string) string {
	text, _ := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, prefix); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
