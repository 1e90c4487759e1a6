package zkserver

import (
	"io"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/snapshot"
	"github.com/mwqueue/mw/zkserver/wal"
)

// An instrumentedFS measures how long the disk takes to sync the files of the log
// and of snapshots.
type instrumentedFS struct {
	wal.FS
	stats *operators.Stats
	slow  time.Duration // worth a warning
	log   zerolog.Logger
}

func (f instrumentedFS) Create(name string) (wal.File, error) {
	file, err := f.FS.Create(name)
	return f.instrument(file, name, err)
}

func (f instrumentedFS) Open(name string) (wal.File, error) {
	file, err := f.FS.Open(name)
	return f.instrument(file, name, err)
}

func (f instrumentedFS) instrument(file wal.File, name string, err error) (wal.File, error) {
	if err != nil {
		return nil, err
	}
	return instrumentedFile{File: file, fs: f, dir: filepath.Dir(name)}, nil
}

type instrumentedFile struct {
	wal.File
	fs  instrumentedFS
	dir string // its name may change while it is open
}

func (f instrumentedFile) Datasync() error { return f.measure(f.File.Datasync) }

func (f instrumentedFile) WriteSync(p []byte, off int64) error {
	return f.measure(func() error { return f.File.WriteSync(p, off) })
}

func (f instrumentedFile) measure(sync func() error) error {
	start := time.Now()
	err := sync()
	took := time.Since(start)
	f.fs.stats.Fsyncs.Add(took)
	if took > f.fs.slow {
		f.fs.stats.SlowSyncs.Add(1)
		f.fs.log.Warn().Str("path", f.dir).Dur("took", took).Msg("disk is slow to sync")
	}
	return err
}

// An instrumentedMachine is the replica as the ensemble sees it. It measures how long
// snapshots take; while the server recovers, how long the log takes to apply; and
// afterwards how old commands are when they are applied.
type instrumentedMachine struct {
	*replica
	stats      *operators.Stats
	recovering *atomic.Bool
}

func (m instrumentedMachine) Apply(b ensemble.Batch) {
	if m.recovering.Load() {
		known, start := m.keyed, time.Now()
		m.replica.Apply(b)
		if known { // else it is the first command of a new tree
			m.stats.Replay.Add(int64(time.Since(start)))
			m.stats.Replayed.Add(int64(len(b.Commands)))
		}
		return
	}
	m.replica.Apply(b)
	m.stats.Proposals.Add(len(b.Commands), func(yield func(int) bool) {
		for i := range b.Commands {
			if !yield(len(b.Commands[i].Data)) {
				return
			}
		}
	})
	// In an ensemble the batch has the time of the leader's clock.
	if age := time.Since(time.UnixMilli(b.Time)); age >= 0 {
		m.stats.Propagation.AddN(age, len(b.Commands))
	}
}

func (m instrumentedMachine) Capture() io.WriterTo {
	zxid := m.lastZxid()
	return instrumentedCapture{Capture: m.capture(), zxid: zxid, stats: m.stats}
}

func (m instrumentedMachine) Restore(r io.Reader) error {
	start := time.Now()
	err := m.replica.Restore(r)
	if err == nil {
		m.stats.Load.Add(time.Since(start))
		m.stats.Snapshot(m.lastZxid(), start)
	}
	return err
}

type instrumentedCapture struct {
	snapshot.Capture
	zxid  int64
	stats *operators.Stats
}

func (c instrumentedCapture) WriteTo(w io.Writer) (int64, error) {
	start := time.Now()
	n, err := c.Capture.WriteTo(w)
	if err == nil {
		c.stats.Snapshots.Add(time.Since(start))
		c.stats.Snapshot(c.zxid, start)
	}
	return n, err
}

var _ ensemble.Machine = instrumentedMachine{}
