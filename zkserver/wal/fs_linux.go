package wal

import (
	"errors"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Datasync calls fdatasync(2). It retries only on EINTR: after EIO, a second call may succeed
// although the data is not on disk.
func (f *osFile) Datasync() error {
	fd := int(f.Fd())
	for {
		err := syscall.Fdatasync(fd)
		if err != syscall.EINTR {
			return err
		}
	}
}

// A directFile writes synchronously with O_DIRECT, bypassing the page cache. This takes less CPU
// time than pwrite followed by fdatasync. If the disk supports write-through, it also takes one
// disk command instead of two.
type directFile struct {
	file        *os.File // opened with O_DIRECT|O_DSYNC; nil before the first write
	buffer      []byte   // aligned for O_DIRECT
	unsupported bool     // direct I/O does not work for this file
}

// directBytes is the maximum length of a direct I/O write. Appends are rarely longer. The limit
// does not apply to zero-filling.
const directBytes = 64 << 10

// write writes whole sectors to the file that f refers to. If direct I/O is not possible, it writes
// nothing and returns done == false.
func (d *directFile) write(f *os.File, p []byte, off int64) (done bool, err error) {
	fill := len(p) <= len(zeros) && allZero(p)
	if d.unsupported || len(p) > directBytes && !fill || len(p)%sector != 0 || off%sector != 0 {
		return false, nil
	}
	if d.file == nil && !d.open(f) {
		return false, nil
	}
	from := zeros
	if !fill {
		from = d.buffer
		copy(from, p)
	}
	_, err = d.file.WriteAt(from[:len(p)], off)
	// Direct I/O is not possible, for example because the disk's sectors exceed 512 bytes.
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		d.unsupported = true
		return false, nil
	}
	return true, err
}

// open reopens f for direct I/O. It goes through /proc, because the file may have been renamed.
func (d *directFile) open(f *os.File) bool {
	name := "/proc/self/fd/" + strconv.Itoa(int(f.Fd()))
	file, err := os.OpenFile(name, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err != nil {
		d.unsupported = true
		return false
	}
	d.file, d.buffer = file, aligned(make([]byte, directBytes+directAlign))
	return true
}

func (d *directFile) close() error {
	if d.file == nil {
		return nil
	}
	return d.file.Close()
}
