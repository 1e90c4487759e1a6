package guard

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
)

const mib = 1 << 20

// printer writes to a stream the way copyOut does.
type printer struct {
	*stream
	t *testing.T
}

func newPrinter(t *testing.T, r *quota, name string) printer {
	s := newStream(-1, filepath.Join(t.TempDir(), name), Request{Limit: 1 << 40, Total: 8 * mib, Share: mib}, r)
	t.Cleanup(func() {
		if s.file != nil {
			s.close()
		}
	})
	return printer{s, t}
}

// print writes n MiB. Each MiB is filled with its own sequence number.
func (p printer) print(n int) {
	for range n {
		number := byte(1 + p.bytes/mib)
		for range 16 {
			p.keep(bytes.Repeat([]byte{number}, mib/16))
		}
	}
}

// kept returns the sequence numbers of the first and last MiB that remain in the file, and the
// file's size on disk.
func (p printer) kept() (first, last byte, disk int64) {
	p.t.Helper()
	f, err := os.Open(p.path)
	if err != nil {
		p.t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], Start(f)); err != nil {
		p.t.Fatal(err)
	}
	first = b[0]
	if _, err := f.ReadAt(b[:], p.bytes-1); err != nil {
		p.t.Fatal(err)
	}
	return first, b[0], p.written.Load() - p.start
}

func needHoles(t *testing.T) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(make([]byte, 2*block)); err != nil {
		t.Fatal(err)
	}
	if err := discard(f, 0, block); err != nil {
		t.Skipf("not tested: this file system lacks extended attributes or hole punching: %v", err)
	}
}

// When the quota is exhausted, the start of the longest stream is discarded.
func TestLargestOutputLosesItsBeginning(t *testing.T) {
	needHoles(t)
	var r quota
	long, short := newPrinter(t, &r, "long"), newPrinter(t, &r, "short")
	short.print(2)
	long.print(20)
	if first, last, disk := long.kept(); last != 20 || first < 12 || disk > 6*mib {
		t.Errorf("wrote 20 MiB; the file holds MiB %d to %d in %d bytes", first, last, disk)
	}
	if first, last, _ := short.kept(); first != 1 || last != 2 || short.fault != "" {
		t.Errorf("wrote 2 MiB; the file holds MiB %d to %d: %s", first, last, short.fault)
	}
}

// If a client follows a stream, unread bytes are never discarded. The command blocks instead.
func TestCommandBlocksForFollower(t *testing.T) {
	needHoles(t)
	var r quota
	p := newPrinter(t, &r, "followed")
	p.print(1)
	f, err := os.Open(p.path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	MarkRead(f, 0)
	var printing sync.WaitGroup
	printing.Go(func() { p.print(29) })
	defer printing.Wait()
	defer UnmarkRead(f)
	b := make([]byte, mib)
	for number := 1; number <= 30; number++ {
		for at, n := 0, 0; at < mib; at += n {
			if n, _ = f.ReadAt(b[at:], int64((number-1)*mib+at)); n == 0 {
				runtime.Gosched() // wait for more data
			}
		}
		if start := Start(f); start > int64((number-1)*mib) || b[0] != byte(number) || b[mib-1] != byte(number) {
			t.Fatalf("MiB %d is %d to %d; kept from %d", number, b[0], b[mib-1], start)
		}
		MarkRead(f, int64(number*mib))
	}
}

// A slow follower does not delay the exit of a command.
func TestCommandExitDoesNotWaitForFollower(t *testing.T) {
	needHoles(t)
	var r quota
	p := newPrinter(t, &r, "followed")
	p.print(1)
	MarkRead(p.file, 0)
	var printing sync.WaitGroup
	printing.Go(func() { p.print(8) })
	for p.quota.used.Load() < 8*mib {
		runtime.Gosched()
	}
	p.expire()
	printing.Wait()
	if start := Start(p.file); start != 0 || p.written.Load() != 9*mib || p.fault != "" {
		t.Errorf("kept from %d to %d: %s", start, p.written.Load(), p.fault)
	}
}

func TestSpilledOutputKeepsItsFileOnlyIfLong(t *testing.T) {
	for _, more := range []int{1, ShortOutput} {
		s := newStream(-1, filepath.Join(t.TempDir(), "stdout"), Request{Limit: mib, Short: true}, &quota{})
		want := append([]byte("early"), bytes.Repeat([]byte("x"), more)...)
		s.keep(want[:5])
		s.spill()
		s.keep(want[5:])
		if got, err := os.ReadFile(s.path); !bytes.Equal(got, want) {
			t.Errorf("the running command's file has %d bytes, %v, want %d bytes", len(got), err, len(want))
		}
		s.close()
		if _, err := os.Stat(s.path); (err == nil) != (len(want) > ShortOutput) {
			t.Errorf("after %d bytes, Stat returns %v", len(want), err)
		}
		if got := s.output(); got.Bytes != int64(len(want)) || !bytes.Equal(got.Tail, want) {
			t.Errorf("the tail has %d of %d bytes, want %d", len(got.Tail), got.Bytes, len(want))
		}
	}
}
