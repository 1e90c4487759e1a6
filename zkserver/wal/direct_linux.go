package wal

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// A directFile writes to a file without the page cache, and returns when the bytes are on the
// disk. Where that is possible it takes less processor time than pwrite and fdatasync, and a
// disk that can write through its cache needs one command instead of two.
type directFile struct {
	file    *os.File // open for that; nil before the first write
	buffer  []byte   // begins where the kernel can write from
	refused bool     // it is not possible here
}

// directBytes is the longest write, unless it is of zeros. Longer ones are rare.
const directBytes = 64 << 10

// write writes whole sectors to the file that f has open. done is false if nothing was written,
// because it is not possible.
func (d *directFile) write(f *os.File, p []byte, off int64) (done bool, err error) {
	fill := len(p) <= len(zeros) && allZero(p)
	if d.refused || len(p) > directBytes && !fill || len(p)%sector != 0 || off%sector != 0 {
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
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) { // the disk has larger sectors, for example
		d.refused = true
		return false, nil
	}
	return true, err
}

// open opens the file again: its name may have changed.
func (d *directFile) open(f *os.File) bool {
	name := "/proc/self/fd/" + strconv.Itoa(int(f.Fd()))
	file, err := os.OpenFile(name, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err != nil {
		d.refused = true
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
