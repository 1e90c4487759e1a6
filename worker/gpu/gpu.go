// Package gpu detects a machine's GPUs and allocates each to one task at a time. This package is
// part of mw's implementation and is not meant for users. Its exported names are kept for
// compatibility.
//
//	devices, err := gpu.Find("/", os.LookupEnv, gpu.Wanted{})
//	pool := gpu.NewPool(devices)
//	mine, ok := pool.Take(2) // pass mine.Environ() to the command
//	pool.Return(mine)
//
// Detection reads /proc, /dev and /sys, and needs no vendor library.
package gpu

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// These variables restrict the devices that a program uses. CUDA reads cudaVisible (CUDA
// Programming Guide, "CUDA Environment Variables"). All of ROCm reads rocrVisible. HIP then applies
// hipVisible to the remaining devices, falling back to cudaVisible (ROCm documentation, "GPU
// isolation techniques").
const (
	cudaVisible = "CUDA_VISIBLE_DEVICES"
	rocrVisible = "ROCR_VISIBLE_DEVICES"
	hipVisible  = "HIP_VISIBLE_DEVICES"

	cudaOrder = "CUDA_DEVICE_ORDER"
	pciOrder  = "PCI_BUS_ID" // makes CUDA number devices like nvidia-smi
)

// Devices is a set of GPUs from one vendor.
type Devices struct {
	IDs []string // zero-based indexes or UUIDs

	variable string // the vendor's variable that lists the IDs
	order    string // the value of CUDA_DEVICE_ORDER; "" for ROCm
}

// Environ returns the environment variables that restrict a command to these devices, or nil if
// there are no devices.
func (d Devices) Environ() map[string]string {
	if len(d.IDs) == 0 {
		return nil
	}
	env := map[string]string{d.variable: strings.Join(d.IDs, ",")}
	if d.order != "" {
		env[cudaOrder] = d.order
	}
	return env
}

// A Pool allocates devices. A nil Pool is empty. It is not safe for concurrent use.
type Pool struct {
	all   Devices
	taken map[string]bool
}

// NewPool returns a pool in which all devices are free.
func NewPool(all Devices) *Pool { return &Pool{all: all, taken: make(map[string]bool)} }

// Take allocates the first n free devices. If fewer are free, it allocates none and returns false.
func (p *Pool) Take(n int64) (d Devices, ok bool) {
	if n <= 0 {
		return Devices{}, true
	}
	if p == nil || n > int64(len(p.all.IDs)-len(p.taken)) {
		return Devices{}, false
	}
	d = p.all
	d.IDs = nil
	for _, id := range p.all.IDs {
		if !p.taken[id] && int64(len(d.IDs)) < n {
			p.taken[id] = true
			d.IDs = append(d.IDs, id)
		}
	}
	return d, true
}

// Return frees devices that were allocated by Take.
func (p *Pool) Return(d Devices) {
	for _, id := range d.IDs {
		delete(p.taken, id)
	}
}

// Wanted overrides which of the detected devices are used.
type Wanted struct {
	Count int      // number of devices; 0 means all detected devices
	IDs   []string // explicit devices; nil defers to Count, and an empty slice means none
}

// Find returns the devices that a worker can allocate to tasks. root is "/" except in tests, and
// lookup is [os.LookupEnv]. Devices that the worker's environment hides are excluded, and Find
// fails if the rest cannot satisfy want.
//
// If a machine has both NVIDIA and AMD GPUs, Find picks NVIDIA's, because the AMD GPU is usually
// integrated. It picks AMD's if only ROCR_VISIBLE_DEVICES is set.
func Find(root string, lookup func(name string) (string, bool), want Wanted) (Devices, error) {
	nvidia, amd := countNVIDIA(root), countAMD(root)
	_, cuda := lookup(cudaVisible)
	_, rocr := lookup(rocrVisible)
	d := Devices{variable: cudaVisible, order: pciOrder}
	found, limits := indexes(nvidia), []string{cudaVisible}
	if amd > 0 && (nvidia == 0 || rocr && !cuda) {
		d = Devices{variable: rocrVisible}
		found, limits = indexes(amd), []string{rocrVisible, hipVisible}
	} else if order, ok := lookup(cudaOrder); ok && order != "" {
		d.order = order
	}
	limit := "" // name of the variable that restricts the devices, if any
	allowed := found
	for _, name := range limits {
		if value, ok := lookup(name); ok {
			allowed, limit = visible(allowed, value, len(found) == 0), name
		}
	}
	var err error
	d.IDs, err = want.choose(found, allowed, limit)
	return d, err
}

// maxDevices is the maximum number of devices per worker.
const maxDevices = 1000

// choose selects the devices to use. If limit names a variable, only allowed devices can be
// selected.
func (w Wanted) choose(found, allowed []string, limit string) ([]string, error) {
	switch {
	case w.IDs == nil && w.Count == 0:
		if len(found) == 0 {
			return nil, nil // a variable alone does not prove that a device exists
		}
		return allowed, nil
	case w.IDs == nil && w.Count > maxDevices:
		return nil, fmt.Errorf("%d GPUs requested, but the maximum is %d", w.Count, maxDevices)
	case w.IDs == nil && limit == "":
		return indexes(w.Count), nil
	case w.IDs == nil && w.Count > len(allowed):
		return nil, fmt.Errorf("%d GPUs requested, but %s allows only %d", w.Count, limit, len(allowed))
	case w.IDs == nil:
		return allowed[:w.Count], nil
	}
	for i, id := range w.IDs {
		if !isID(id) {
			return nil, fmt.Errorf("%.40q is neither the number nor the UUID of a GPU", id)
		}
		if slices.Contains(w.IDs[:i], id) {
			return nil, fmt.Errorf("GPU %s is listed twice", id)
		}
		if limit != "" && !slices.Contains(allowed, id) {
			return nil, fmt.Errorf("GPU %s requested, but %s hides it", id, limit)
		}
	}
	return w.IDs, nil
}

// indexes returns the IDs "0" to n-1.
func indexes(n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = strconv.Itoa(i)
	}
	return list
}

// visible applies the value of a *_VISIBLE_DEVICES variable to all. As in the drivers, the first
// invalid entry ends the list. If the device count is unknown, every index is valid.
func visible(all []string, value string, unknown bool) []string {
	var list []string
	for id := range strings.SplitSeq(value, ",") {
		id = strings.TrimSpace(id)
		if n, err := strconv.Atoi(id); err == nil && n >= 0 && !unknown {
			if n >= len(all) {
				return list
			}
			id = all[n]
		}
		if !isID(id) || slices.Contains(list, id) {
			return list
		}
		list = append(list, id)
	}
	return list
}

// isID reports whether id is a device index or UUID. It rejects "NoDevFiles", which Slurm sets if
// there are no devices.
func isID(id string) bool {
	n, err := strconv.Atoi(id)
	return err == nil && n >= 0 || err != nil && strings.Contains(id, "-")
}

// countNVIDIA returns the number of usable NVIDIA GPUs. The driver lists one directory per GPU. If
// device files exist, they limit the count, because a container has only the files of its own GPUs.
func countNVIDIA(root string) int {
	folders, _ := filepath.Glob(filepath.Join(root, "proc/driver/nvidia/gpus/*"))
	files, _ := filepath.Glob(filepath.Join(root, "dev/nvidia[0-9]*"))
	if len(files) > 0 {
		return min(len(files), len(folders))
	}
	return len(folders)
}

// countAMD returns the number of usable AMD GPUs. The driver's nodes include CPUs, which have the
// ID 0. The nodes of other containers are unreadable.
func countAMD(root string) (n int) {
	files, _ := filepath.Glob(filepath.Join(root, "sys/class/kfd/kfd/topology/nodes/*/gpu_id"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if id := strings.TrimSpace(string(text)); err == nil && id != "" && id != "0" {
			n++
		}
	}
	return n
}
