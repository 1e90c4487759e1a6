package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// A resource simulates something that only one service may use at a time, such as a volume or an IP
// address. It is stored in a directory. The resource remembers the highest fencing token that it
// has seen and rejects lower tokens, which makes delayed commands harmless. It also detects
// concurrent use, which would be a bug in the controllers.
type resource struct {
	dir   string
	token int64    // the token with which this process uses the resource; 0 if it does not
	held  *os.File // locked during use; the kernel releases the lock if the process dies
}

// promise makes the resource reject tokens below n.
func (r *resource) promise(n int64) error { return r.withToken(n, func() error { return nil }) }

// use acquires the resource with token n, or updates the token if this process already holds the
// resource.
func (r *resource) use(name string, n int64) error {
	return r.withToken(n, func() error {
		if r.held == nil {
			f, err := os.OpenFile(filepath.Join(r.dir, "used"), os.O_CREATE|os.O_RDWR, 0o600)
			if err != nil {
				return err
			}
			if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
				f.Close()
				fault := fmt.Errorf("TWO ACTIVE: %s was activated with token %d while another node was active", name, n)
				return errors.Join(fault, r.appendLine("faults", fault.Error()))
			}
			r.held = f
		}
		r.token = n
		return r.appendLine("journal", fmt.Sprintf("%d %s", n, name))
	})
}

// leave releases the resource, unless it is held with a token above n.
func (r *resource) leave(n int64) error {
	if r.held == nil {
		return nil
	}
	if r.token > n {
		return fmt.Errorf("used with %d, which is greater than %d", r.token, n)
	}
	err := r.held.Close()
	r.held, r.token = nil, 0
	return err
}

// withToken returns an error if the token n is stale. Otherwise it records n as the highest token
// and calls the do function.
func (r *resource) withToken(n int64, do func() error) error {
	return r.withLock(func(promises *os.File) error {
		text := make([]byte, 20)
		m, _ := promises.ReadAt(text, 0)
		if promised, _ := strconv.ParseInt(strings.TrimSpace(string(text[:m])), 10, 64); n < promised {
			return errors.Join(fmt.Errorf("refused: %d is below %d", n, promised), r.appendLine("refused", strconv.FormatInt(n, 10)))
		}
		if _, err := promises.WriteAt(fmt.Appendf(nil, "%-20d", n), 0); err != nil {
			return err
		}
		return do()
	})
}

// withLock calls the do function while holding the resource's file lock.
func (r *resource) withLock(do func(promises *os.File) error) error {
	f, err := os.OpenFile(filepath.Join(r.dir, "promised"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() // closing releases the lock
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	return do(f)
}

// appendLine appends a line to a file in the resource's directory.
func (r *resource) appendLine(file, line string) error {
	f, err := os.OpenFile(filepath.Join(r.dir, file), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	return errors.Join(err, f.Close())
}

// lines returns the lines of a file in the resource's directory.
func (r *resource) lines(file string) []string {
	text, err := os.ReadFile(filepath.Join(r.dir, file))
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// used reports whether any process holds the resource.
func (r *resource) used() (used bool) {
	_ = r.withLock(func(*os.File) error {
		f, err := os.OpenFile(filepath.Join(r.dir, "used"), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return err
		}
		defer f.Close()
		used = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
		return nil
	})
	return used
}
