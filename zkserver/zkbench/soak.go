package zkbench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"
)

// SoakConfig configures a soak test. The zero value of a field selects its default.
type SoakConfig struct {
	// Program is the path of the mw binary, which is run as "mw server". It is required unless
	// Servers is set.
	Program string

	// Servers lists running servers to test, as "host:port". If it is set, no server is started,
	// and memory and file usage are not measured. The test works under /soak-<pid> and removes that
	// subtree at the end.
	Servers []string

	// Time is the test's duration, and Every is the sampling interval. Defaults: 1h and 1m.
	Time, Every time.Duration

	// Rate is the total number of requests per second, and Conns is the number of connections that
	// share them. Latency is measured from a request's scheduled time, so it includes any wait for
	// the previous reply. Defaults: 2000 and 32.
	Rate, Conns int

	// Dir is the parent of the server's data directory. Default: the system's temporary directory.
	// The data is removed afterwards.
	Dir string
}

func (c SoakConfig) withDefaults() (SoakConfig, error) {
	c.Time = cmp.Or(c.Time, time.Hour)
	c.Every = cmp.Or(c.Every, time.Minute)
	c.Rate = cmp.Or(c.Rate, 2000)
	c.Conns = cmp.Or(c.Conns, 32)
	switch {
	case c.Program == "" && len(c.Servers) == 0:
		return c, errors.New("zkbench: no program and no servers to soak")
	case c.Time < 0 || c.Every < 0 || c.Rate < 0 || c.Conns < 0:
		return c, errors.New("zkbench: soak settings must not be negative")
	}
	return c, nil
}

// A Sample holds the measurements of one interval of a soak test.
type Sample struct {
	At        time.Duration `json:"at"` // time since the start of the test
	PerSecond float64       `json:"per_second"`
	P50       time.Duration `json:"p50"`
	P99       time.Duration `json:"p99"`
	Events    int64         `json:"events"`   // watch events received
	Sessions  int64         `json:"sessions"` // sessions opened

	// The following fields describe the server at the end of the interval. They are 0 if
	// SoakConfig.Servers is set.
	Resident  int64 `json:"resident"` // bytes
	OpenFiles int   `json:"open_files"`
	DataBytes int64 `json:"data_bytes"`
	DataFiles int   `json:"data_files"`
}

// Soak runs a mixed workload at a fixed rate and passes each sample to the report function. The
// workload deletes the znodes that it creates, so the tree's size is stable. Soak returns an error
// if a request fails or the server exits.
func Soak(ctx context.Context, cfg SoakConfig, report func(Sample)) ([]Sample, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	var own *server
	if len(cfg.Servers) == 0 {
		own, err = startServer(ctx, soakServer, Config{Program: cfg.Program, Dir: cfg.Dir})
		if err != nil {
			return nil, fmt.Errorf("zkbench: %w", err)
		}
		defer own.remove()
		cfg.Servers = []string{own.addr()}
	}
	l, err := openSoak(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("zkbench: soak: %w", err)
	}
	defer l.close()
	var samples []Sample
	g, running := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(running)
	defer stop()
	g.Go(func() error { return l.run(running) })
	g.Go(func() error {
		defer stop()
		var err error
		samples, err = l.collectSamples(running, own, report)
		return err
	})
	if err := g.Wait(); err != nil {
		return samples, fmt.Errorf("zkbench: soak: %w", err)
	}
	return samples, nil
}

// soakServer is mw's server with small log files and frequent snapshots, so that an hour covers
// many log rotations.
var soakServer = kind{"mw", func(s *server) *exec.Cmd {
	text := fmt.Sprintf("dataDir=%s\nclientPort=%s\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\ntickTime=500\n"+
		"preAllocSize=4096\nsnapSizeLimitInKb=32768\n", filepath.Join(s.dir, "data"), s.port)
	file := filepath.Join(s.dir, "zoo.cfg")
	_ = os.WriteFile(file, []byte(text), 0o600) // a failure surfaces when the server starts
	return exec.Command(s.cfg.Program, "server", "--config", file, "--log-level", "warn")
}}

// collectSamples takes samples until the test's time is up.
func (l *soak) collectSamples(ctx context.Context, own *server, report func(Sample)) (samples []Sample, err error) {
	began, last := time.Now(), time.Now()
	tick := time.NewTicker(l.cfg.Every)
	defer tick.Stop()
	for time.Since(began) < l.cfg.Time {
		select {
		case <-ctx.Done():
			return samples, nil // soak.run or the caller reports why ctx was cancelled
		case <-tick.C:
		}
		s := l.sample(time.Since(last))
		last = time.Now()
		s.At = last.Sub(began)
		if own != nil {
			if err := own.inspect(&s); err != nil {
				return samples, err
			}
		}
		samples = append(samples, s)
		report(s)
	}
	return samples, nil
}

// inspect fills in the server's memory use, open files and data directory size.
func (s *server) inspect(sample *Sample) error {
	u, err := s.usage()
	if err != nil {
		return err
	}
	if u.resident == 0 {
		return errors.New("the server has ended")
	}
	sample.Resident = u.resident
	if runtime.GOOS == "linux" {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.cmd.Process.Pid))
		if err != nil {
			return err
		}
		sample.OpenFiles = len(open)
	}
	return filepath.WalkDir(filepath.Join(s.dir, "data"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return ignoreNotExist(err)
		}
		info, err := d.Info()
		if err != nil {
			return ignoreNotExist(err)
		}
		sample.DataFiles++
		sample.DataBytes += info.Size()
		return nil
	})
}

// ignoreNotExist ignores the error for a file that was removed during the walk.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
