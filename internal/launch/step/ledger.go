package step

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// A Ledger divides a job's CPUs and GPUs among concurrent steps. It is a file in which each CPU and
// GPU is one byte, and a step locks the bytes that it uses. The kernel releases the locks when the
// step's launcher exits, however it exits. The file's size is the number of steps so far.
//
// The locks belong to the process, so a process may have only one Ledger.
type Ledger struct{ file *os.File }

// A Resource is a kind of unit in a [Ledger].
type Resource int64

// The resources.
const (
	CPU Resource = iota + 1
	GPU
)

// offset returns the byte of a unit. Byte 0 serializes transactions.
func (r Resource) offset(node, unit int) int64 { return int64(r)<<48 | int64(node)<<24 | int64(unit) }

// OpenLedger opens the job's ledger. Closing it releases the step's resources.
func (j *Job) OpenLedger() (*Ledger, error) {
	file, err := os.OpenFile(j.path+".steps", os.O_RDWR|os.O_CREATE, 0o600)
	return &Ledger{file}, err
}

// Close releases the step's resources.
func (l *Ledger) Close() error { return l.file.Close() }

// Transact calls f while no other step can take resources.
func (l *Ledger) Transact(f func() error) error {
	if err := l.lock(unix.F_SETLKW, unix.F_WRLCK, 0); err != nil {
		return err
	}
	return errors.Join(f(), l.lock(unix.F_SETLK, unix.F_UNLCK, 0))
}

// Free returns those of a node's first n units that no other step uses.
func (l *Ledger) Free(r Resource, node, n int) (free []int, err error) {
	for unit := range n {
		probe := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart, Start: r.offset(node, unit), Len: 1}
		if err := unix.FcntlFlock(l.file.Fd(), unix.F_GETLK, &probe); err != nil {
			return nil, fmt.Errorf("test a lock on %s: %w", l.file.Name(), err)
		}
		if probe.Type == unix.F_UNLCK {
			free = append(free, unit)
		}
	}
	return free, nil
}

// Take claims units that [Ledger.Free] has returned in the same transaction.
func (l *Ledger) Take(r Resource, node int, units []int) error {
	for _, unit := range units {
		if err := l.lock(unix.F_SETLK, unix.F_WRLCK, r.offset(node, unit)); err != nil {
			return err
		}
	}
	return nil
}

// NextID returns the ID of a new step, starting at 0. Call it in a transaction.
func (l *Ledger) NextID() (int, error) {
	info, err := l.file.Stat()
	if err != nil {
		return 0, err
	}
	return int(info.Size()), l.file.Truncate(info.Size() + 1)
}

func (l *Ledger) lock(command int, kind int16, offset int64) error {
	for {
		switch err := unix.FcntlFlock(l.file.Fd(), command, &unix.Flock_t{Type: kind, Whence: io.SeekStart, Start: offset, Len: 1}); err {
		case nil:
			return nil
		case unix.EINTR:
		default:
			return fmt.Errorf("lock %s: %w", l.file.Name(), err)
		}
	}
}
