package worker

import (
	"cmp"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/output"
)

const (
	// diskCheckInterval is how long the result of a disk check is reused. A command that fails in
	// the meantime is covered by [directory.excuseFailure].
	diskCheckInterval = 250 * time.Millisecond

	// A task may itself fill every disk that it runs on. These constants limit its uncharged
	// attempts: on a disk that stays broken, and on a disk where the worker has made room.
	maxBrokenDiskReruns = 2
	maxFreedDiskReruns  = 5
)

// diskHealth checks whether commands can write to the worker's directories. It is safe for
// concurrent use.
type diskHealth struct {
	dirs    []string // the scratch root and the output directory
	outputs *output.Store
	usageOf func(dir string) filetree.DiskUsage
	probe   func(dir string) error
	excused elementCounter // failures that the disk may have caused

	mu      sync.Mutex // protects the fields below, and is held during a check
	checked time.Time
	fault   error
}

func newDiskHealth(dataDir, outputDir string, outputs *output.Store) *diskHealth {
	return &diskHealth{dirs: []string{filepath.Join(dataDir, "scratch"), outputDir}, outputs: outputs, usageOf: filetree.DiskUsageOf, probe: filetree.ProbeDisk}
}

// check returns the reason why no command should start, or nil. It deletes old output if that
// clears the fault. A result that is younger than maxAge is reused.
func (h *diskHealth) check(maxAge time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checked) >= maxAge {
		h.fault = h.outputs.MakeRoom(0, 0)
		for _, dir := range h.dirs {
			h.fault = cmp.Or(h.fault, h.usageOf(dir).Check(dir, filetree.DiskAmount{}), h.probe(dir))
		}
		h.checked = time.Now()
	}
	return h.fault
}

// checkBefore checks the disk before an attempt starts.
func (h *diskHealth) checkBefore(a *attempt) error {
	// The failure of an at-most-once task cannot be excused afterwards. Measuring is much cheaper
	// than probing, so a full disk is always noticed immediately.
	if a.spec.AtMostOnce || h.usageOf(h.dirs[0]).Full() {
		return h.check(0)
	}
	return h.check(diskCheckInterval)
}

// excuseFailure handles a failed command that began at the given time. If the worker's disk may
// have caused the failure, the attempt is recorded as interrupted, so that the task runs again
// without using a retry. The parameter s is the command's scratch directory, or nil.
func (d *directory) excuseFailure(a *attempt, s *scratch, began time.Time, r *task.Attempt) {
	h := d.disk
	root := h.dirs[0]
	before := h.usageOf(root)
	cause := before.Check(root, filetree.DiskAmount{})
	var used filetree.DiskAmount
	if cause != nil && s != nil && !s.isPristine() { // the files are incomplete, and take up the missing space
		d.removeTree(s.path)
		r.Error = strings.TrimPrefix(r.Error+"; "+warning.FilesNotKept+": "+cause.Error(), "; ")
		used = h.usageOf(root).Free.Beyond(before.Free)
	}
	limit, reason := maxFreedDiskReruns, "the worker's disk was full"
	switch fault := h.check(0); {
	case fault != nil:
		limit, reason = maxBrokenDiskReruns, fault.Error()
	case cause == nil && !h.outputs.ExhaustedSince(began):
		return
	case !d.makeRoomForRerun(before, used):
		return
	}
	reruns := a.number - 1 - a.charged
	if a.unit != nil { // An element's attempt number omits uncharged attempts, so each worker counts its own.
		reruns = h.excused.add(a.id()) - 1
	}
	if !a.spec.AtMostOnce && reruns < limit {
		r.Outcome = task.OutcomeInterrupted
		r.Error = strings.TrimPrefix(r.Error+"; "+reason, "; ")
	}
}

// makeRoomForRerun tries to free twice the space that a command had used when the disk filled up.
// It returns false if the command needs more than this disk can offer.
func (d *directory) makeRoomForRerun(full filetree.DiskUsage, used filetree.DiskAmount) bool {
	var want filetree.DiskAmount
	short := full.Shortfall(filetree.DiskAmount{})
	if short.Bytes > 0 {
		want.Bytes = 2 * used.Bytes
	}
	if short.Inodes > 0 {
		want.Inodes = 2 * used.Inodes
	}
	if !d.shared { // otherwise the output is probably on another disk
		_ = d.outputs.MakeRoom(want.Bytes, want.Inodes)
	}
	return d.disk.usageOf(d.disk.dirs[0]).Shortfall(want) == filetree.DiskAmount{}
}
