package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/worker/account"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/output"
	"github.com/rs/zerolog"
)

// ErrInUse means that another worker has locked the directory.
var ErrInUse = errors.New("is in use by another worker")

// maxInstances is the number of recent instance names that are kept in the file named "instances".
const maxInstances = 100

// directory is the worker's data directory. Only one worker can use it at a time. It contains:
//
//	lock                      locked while a worker runs
//	home/                     the home directories of allocated accounts; see run_as_allocated.go
//	inputs/                   the cache of inputs from the blob store
//	instances                 recent instance names of workers that used the directory
//	containers/               the state of running containers; see package container
//	output/                   task output, unless Config.Keep is set; see package output
//	spool/                    uploads that wait for the blob store; see [blobstore.Spool]
//	store                     the directory's ID, by which clients locate its current worker
//	scratch/1f3a…-7           a reusable working or result directory; see scratch_dir_pool.go
//	scratch/task-…42.1.stdin  stdin of the task's attempt 1; see result_files.go for other suffixes
//
// Its methods are safe for concurrent use.
type directory struct {
	path    string
	outputs *output.Store
	disk    *diskHealth
	shared  bool   // the output is in Config.Keep
	id      string // ID of the data directory
	store   string // ID of the directory that holds the output: this directory or Config.Keep
	log     zerolog.Logger
	runAs   *account.Account // Config.RunAs or standIn; nil if commands run as the worker's own user

	outputDir string // the directory of the outputs field

	pool scratchPool

	spareAfter spareAfterDirs
	afterDirs  atomic.Int64 // numbers the $MW_AFTER directories of array units

	restoreMu sync.Mutex // held while the directory is recreated
	lock      *os.File   // guarded by restoreMu

	restoredAt atomic.Pointer[time.Time] // see restoreFor

	instances   []string // owned by recordInstance
	predecessor string   // the last instance of the directory's previous worker, if any
}

// openDirectory creates the data directory if necessary and locks it. Commands run as runAs, or as
// the worker's user if runAs is nil.
func openDirectory(cfg Config, runAs *account.Account) (*directory, error) {
	if err := checkDedicated(cfg.Dir); err != nil {
		return nil, err
	}
	d := &directory{path: cfg.Dir, log: cfg.Log, runAs: runAs}
	if s := cfg.previous; s != nil { // The processes and scratch directories belong to adopted commands.
		d.lock, d.instances, d.pool.created = s.Lock.File(filepath.Join(d.path, "lock")), s.Instances, s.Scratches
		d.afterDirs.Store(s.AfterDirs)
	}
	err := d.makeAndLock()
	if err == nil {
		err = d.openOutputs(cfg)
	}
	if err == nil && cfg.previous == nil {
		err = d.killOrphans()
		d.clearScratch()
	}
	if err != nil {
		d.close()
		return nil, fmt.Errorf("worker: %w", err)
	}
	return d, nil
}

func (d *directory) openOutputs(cfg Config) error {
	id, err := output.Identify(cfg.Dir)
	if err != nil {
		return err
	}
	dir := filepath.Join(cfg.Dir, "output")
	if d.id, d.store = id, id; cfg.Keep != "" {
		dir = output.ShareOf(cfg.Keep, cfg.Name, id)
		if d.store, err = output.Identify(cfg.Keep); err != nil {
			return fmt.Errorf("shared output directory (it must already exist): %w", err)
		}
	}
	restricted := d.runAs != nil || cfg.Coordinator.Identities != nil // true if some local users must not read output
	d.outputs, err = output.Open(output.Config{
		Dir: dir, Shared: cfg.Keep, Limit: cfg.OutputLimit, Total: cfg.OutputTotal, Age: cfg.OutputAge, Log: cfg.Log,
		Whole: len(cfg.Guard) == 0, Private: cfg.RunAsOwner || restricted && cfg.Listen == defaultListen,
	})
	d.outputDir = dir
	d.disk, d.shared = newDiskHealth(cfg.Dir, dir, d.outputs), cfg.Keep != ""
	if err == nil {
		err = wrapRunAs(d.runAs.CheckFixed(dir)) // The run-as user may own dir if an earlier worker ran as that user.
	}
	return err
}

// checkDedicated rejects a directory that contains unrelated files, because the worker deletes old
// files in its directory.
func checkDedicated(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	foreign := ""
	for _, e := range entries {
		switch e.Name() {
		case "lock":
			return nil // a worker has used the directory before
		case "output", "scratch", "instances", "instances.new", "store", cacheDir, spoolDir, containerDir, homesDir, tempsDir:
		case "lost+found": // the directory is a mount point
		default:
			foreign = e.Name()
		}
	}
	if foreign != "" {
		return fmt.Errorf("worker: %s contains %s and is not a worker directory; use an empty or dedicated directory", dir, foreign)
	}
	return nil
}

// restoreReuse is how long the result of [directory.restore] is valid for the attempts that were already assigned.
const restoreReuse = 10 * time.Millisecond

// restoreFor is like restore, but the Go handlers of one batch share a system call.
func (d *directory) restoreFor(a *attempt, isFunction bool) error {
	if at := d.restoredAt.Load(); isFunction && at != nil && at.After(a.readAt) && time.Since(*at) < restoreReuse {
		return nil
	}
	now := time.Now()
	err := d.restore()
	if err == nil {
		d.restoredAt.Store(&now)
	}
	return err
}

// restore recreates the directory if it was removed while the worker was running.
func (d *directory) restore() error {
	if d.outputs.Intact() {
		return nil
	}
	d.restoreMu.Lock()
	defer d.restoreMu.Unlock()
	if d.outputs.Intact() {
		return nil
	}
	if err := d.makeAndLock(); err != nil {
		return err
	}
	return d.outputs.Reopen()
}

// makeAndLock creates the directory and locks it, unless this worker already holds the lock. The
// caller must hold restoreMu.
func (d *directory) makeAndLock() error {
	if err := d.makeScratchRoot(); err != nil {
		return err
	}
	if d.lock != nil {
		ours, err := d.lock.Stat()
		there, thereErr := os.Stat(d.lock.Name())
		if err == nil && thereErr == nil && os.SameFile(ours, there) {
			return nil
		}
	}
	lock, err := lockDir(d.path)
	if err != nil {
		return err
	}
	if d.lock != nil {
		_ = d.lock.Close()
	}
	d.lock = lock
	return nil
}

// lockDir takes an exclusive lock on the directory. The kernel releases the lock when the process
// exits, even after a crash.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		holder := make([]byte, 20)
		n, _ := f.ReadAt(holder, 0)
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s %w (process %s)", dir, ErrInUse, holder[:n])
		}
		return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	_ = f.Truncate(0) // the PID is written only for the error message above
	_, _ = f.WriteAt(strconv.AppendInt(nil, int64(os.Getpid()), 10), 0)
	return f, nil
}

func (d *directory) close() {
	d.removeSpare()
	d.removeSpareAfterDirs(func(*spareAfterDir) bool { return true })
	d.restoreMu.Lock()
	defer d.restoreMu.Unlock()
	if d.outputs != nil {
		d.outputs.Close()
	}
	if d.lock != nil {
		_ = d.lock.Close()
	}
}

// recordInstance appends an instance name to the "instances" file, which killOrphans reads after a
// crash. It must be called before the instance runs a command, and is not safe for concurrent use.
func (d *directory) recordInstance(name string) error {
	d.instances = append(d.instances, name)
	d.instances = d.instances[max(0, len(d.instances)-maxInstances):]
	data := strings.Join(d.instances, "\n") + "\n"
	made := d.instancesPath() + ".new" // write and rename, so that a crash cannot leave a partial file
	err := os.WriteFile(made, []byte(data), 0o600)
	if err == nil {
		err = os.Rename(made, d.instancesPath())
	}
	if err != nil {
		return fmt.Errorf("save the worker's instance name in its data directory: %w", err)
	}
	return nil
}

func (d *directory) instancesPath() string { return filepath.Join(d.path, "instances") }

// killOrphans kills processes left over from earlier workers that used this directory. Such
// processes exist only if a worker, its guard and its sentinel were all killed with SIGKILL.
func (d *directory) killOrphans() error {
	data, err := os.ReadFile(d.instancesPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the worker's earlier instance names from its data directory: %w", err)
	}
	earlier := slices.DeleteFunc(strings.Split(string(data), "\n"), func(name string) bool { return name == "" })
	if len(earlier) == 0 {
		return nil
	}
	d.predecessor = earlier[len(earlier)-1]
	if n := guard.KillInstances(earlier); n > 0 {
		d.log.Warn().Int("count", n).Msg("killed orphaned processes of an earlier worker")
	}
	return nil
}
