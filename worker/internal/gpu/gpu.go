// Package gpu detects a machine's GPUs and allocates them, or shares of them.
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
	"slices"
	"strconv"
	"strings"
)

// These environment variables restrict the GPUs that a program uses. CUDA reads cudaVisible (CUDA
// Programming Guide, "CUDA Environment Variables"). Every ROCm program reads rocrVisible. HIP
// programs then filter the remaining devices by hipVisible, or by cudaVisible if hipVisible is not
// set (ROCm documentation, "GPU isolation techniques").
const (
	cudaVisible = "CUDA_VISIBLE_DEVICES"
	rocrVisible = "ROCR_VISIBLE_DEVICES"
	hipVisible  = "HIP_VISIBLE_DEVICES"

	cudaOrder = "CUDA_DEVICE_ORDER"
	pciOrder  = "PCI_BUS_ID" // makes CUDA use the same device numbers as nvidia-smi
)

// Devices is a set of GPUs from one vendor.
type Devices struct {
	IDs []string // zero-based indexes or UUIDs

	variable string // the vendor's variable that lists the IDs
	order    string // the value of CUDA_DEVICE_ORDER; "" for ROCm
	share    int64  // thousandths of the only device; 0 for whole devices

	detected []device // all usable devices of the vendor, by index
}

// identify returns the host-wide name of the device with an index or a UUID, and whether that device was detected.
func (d Devices) identify(id string) (name string, isDetected bool) {
	n, err := strconv.Atoi(id)
	if err != nil { // A UUID may be abbreviated.
		n = slices.IndexFunc(d.detected, func(c device) bool { return strings.HasPrefix(c.uuid, id) })
	}
	if 0 <= n && n < len(d.detected) {
		return d.detected[n].file, true
	}
	return id, err != nil // The UUID of a GPU or a MIG instance is globally unique.
}

// A Locker keeps other processes from allocating the devices that a [Pool] has allocated.
type Locker interface {
	// Lock returns false if another process has locked the device.
	Lock(device string, isDetected bool) bool
	Release(device string, isDetected bool)

	// IsBusy reports whether another process has locked the device.
	IsBusy(device string, isDetected bool) bool
}

type noLocks struct{}

func (noLocks) Lock(string, bool) bool   { return true }
func (noLocks) Release(string, bool)     {}
func (noLocks) IsBusy(string, bool) bool { return false }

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
	all    Devices
	taken  map[string]bool  // the devices that are in use, fully or partly
	shared map[string]int64 // the thousandths in use of each shared device
	locks  Locker
}

// NewPool returns a pool in which all devices are free.
func NewPool(all Devices) *Pool {
	return &Pool{all: all, taken: make(map[string]bool), shared: make(map[string]int64), locks: noLocks{}}
}

// SetLocker makes the pool lock the devices that it allocates. It must precede the first allocation.
func (p *Pool) SetLocker(l Locker) { p.locks = l }

// Busy returns the number of free devices that other processes have locked.
func (p *Pool) Busy() (n int) {
	for _, id := range p.all.IDs {
		if !p.taken[id] && p.locks.IsBusy(p.all.identify(id)) {
			n++
		}
	}
	return n
}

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
		if !p.taken[id] && int64(len(d.IDs)) < n && p.locks.Lock(p.all.identify(id)) {
			p.taken[id] = true
			d.IDs = append(d.IDs, id)
		}
	}
	if int64(len(d.IDs)) < n {
		p.Return(d)
		return Devices{}, false
	}
	return d, true
}

// TakeShare allocates a share of one device, in thousandths. It chooses the fullest device on which
// the share fits, to keep whole devices free. It returns false if the share fits nowhere.
func (p *Pool) TakeShare(share int64) (d Devices, ok bool) {
	const whole = 1000
	if p == nil || share < 1 || share > whole {
		return Devices{}, false
	}
	best := ""
	for _, id := range p.all.IDs {
		if used := p.shared[id]; used > p.shared[best] && used+share <= whole {
			best = id
		}
	}
	if d = p.all; best != "" {
		d.IDs = []string{best}
	} else if d, ok = p.Take(1); !ok {
		return d, false
	}
	d.share = share
	p.shared[d.IDs[0]] += share
	return d, true
}

// Adopt allocates the devices that a running command already uses. The share is 0 for whole devices.
func (p *Pool) Adopt(ids []string, share int64) Devices {
	if p == nil {
		return Devices{}
	}
	d := p.all
	d.IDs, d.share = ids, share
	for _, id := range ids {
		p.locks.Lock(p.all.identify(id)) // The command uses the device even if that fails.
		if p.taken[id] = true; share > 0 {
			p.shared[id] += share
		}
	}
	return d
}

// Return frees devices that were allocated by Take or TakeShare.
func (p *Pool) Return(d Devices) {
	for _, id := range d.IDs {
		if p.shared[id] -= d.share; p.shared[id] <= 0 {
			delete(p.shared, id)
			delete(p.taken, id)
			p.locks.Release(p.all.identify(id))
		}
	}
}

// Wanted overrides which of the detected devices are used.
type Wanted struct {
	Count int      // number of devices; 0 means all detected devices
	IDs   []string // explicit devices; if nil, Count applies; an empty slice means no devices
}

// Find returns the devices that a worker can allocate to tasks. The root parameter is "/" except in
// tests, and the lookup parameter is normally [os.LookupEnv]. Devices that the worker's environment
// hides are excluded. Find fails if the remaining devices cannot satisfy the want parameter.
//
// If a machine has both NVIDIA and AMD GPUs, Find picks the NVIDIA GPUs, because the AMD GPU is
// usually integrated. It picks the AMD GPUs if ROCR_VISIBLE_DEVICES is set and CUDA_VISIBLE_DEVICES
// is not.
func Find(root string, lookup func(name string) (string, bool), want Wanted) (Devices, error) {
	nvidia, amd := findNVIDIA(root), findAMD(root)
	cudaValue, cuda := lookup(cudaVisible)
	rocrValue, rocr := lookup(rocrVisible)
	d := Devices{variable: cudaVisible, order: pciOrder, detected: nvidia}
	found, limits := indexes(len(nvidia)), []string{cudaVisible}
	if len(amd) > 0 && (len(nvidia) == 0 || rocr && !cuda) {
		d = Devices{variable: rocrVisible, detected: amd}
		found, limits = indexes(len(amd)), []string{rocrVisible, hipVisible}
		// Slurm sets both variables to the same list, which must not be applied twice.
		if _, hip := lookup(hipVisible); !hip && (!rocr || cudaValue != rocrValue) {
			limits[1] = cudaVisible
		}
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

// choose selects the devices to use. The limit parameter is the name of the environment variable
// that restricts the devices, or "". If there is such a variable, only devices in the allowed list
// can be selected.
func (w Wanted) choose(found, allowed []string, limit string) ([]string, error) {
	switch {
	case w.IDs == nil && w.Count == 0:
		if len(found) == 0 {
			return nil, nil // no device was detected; an environment variable does not prove that one exists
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

// visible returns the devices in the all list that the value of a *_VISIBLE_DEVICES variable
// selects. As in the drivers, the first invalid entry ends the value. If the unknown parameter is
// true, the device count is unknown and every index is valid.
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
