package zkbench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/client"
)

// A kind describes how to launch a server implementation: mw or Apache ZooKeeper.
type kind struct {
	name  string
	start func(s *server) *exec.Cmd
}

var (
	ours = kind{"mw", func(s *server) *exec.Cmd {
		args := []string{"server", "--data", filepath.Join(s.dir, "data"), "--listen", s.addr(), "--log-level", "warn",
			"--set", "maxCnxns=20000", "--set", "maxClientCnxns=20000"}
		for _, line := range s.settings {
			args = append(args, "--set", line)
		}
		return s.program(args...)
	}}
	apache = kind{"Apache", func(s *server) *exec.Cmd {
		lines := append([]string{"dataDir=" + filepath.Join(s.dir, "data"), "clientPort=" + s.port, "clientPortAddress=127.0.0.1",
			"admin.enableServer=false", "maxClientCnxns=0", ""}, s.settings...)
		file := filepath.Join(s.dir, "zoo.cfg")
		_ = os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600) // a failure surfaces when the server starts
		cmd := apacheCommand(s.cfg.Apache, file)
		cmd.Env = append(os.Environ(), "ZOO_LOG_DIR="+s.dir)
		return cmd
	}}
)

// program returns a command that runs mw with args. It disables mw's access files (client
// credentials), so that the machine's configuration cannot affect the benchmark.
func (s *server) program(args ...string) *exec.Cmd {
	cmd := exec.Command(s.cfg.Program, args...)
	cmd.Env = append(os.Environ(), "MW_ACCESS=none")
	return cmd
}

// A server is a running server process with its process group.
type server struct {
	kind kind
	cfg  Config
	dir  string
	port string
	cmd  *exec.Cmd

	// settings holds extra zoo.cfg lines, which both mw and Apache ZooKeeper must support.
	settings []string
}

// startServer starts a server with a new data directory and the given settings, and waits until it
// responds.
func startServer(ctx context.Context, k kind, cfg Config, settings ...string) (*server, error) {
	dir, err := os.MkdirTemp(cfg.Dir, "zkbench-"+k.name+"-")
	if err != nil {
		return nil, err
	}
	port, err := socket.FreePort()
	if err != nil {
		return nil, err
	}
	s := &server{kind: k, cfg: cfg, dir: dir, port: port, settings: settings}
	if _, err := s.start(ctx); err != nil {
		return nil, errors.Join(err, s.remove())
	}
	return s, nil
}

func (s *server) addr() string { return "127.0.0.1:" + s.port }

func (s *server) addrs() []string { return []string{s.addr()} }

func (s *server) targetFor(context.Context, operation) (target, error) { return s, nil }

func (s *server) String() string { return s.kind.name }

// start starts the process and returns the time until it answers its first request.
func (s *server) start(ctx context.Context) (time.Duration, error) {
	s.cmd = s.kind.start(s)
	out, err := os.OpenFile(filepath.Join(s.dir, "out"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	defer out.Close()
	s.cmd.Stdout, s.cmd.Stderr = out, out
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	began := time.Now()
	if err := s.cmd.Start(); err != nil {
		return 0, fmt.Errorf("start %s: %w", s.kind.name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if err := s.awaitReady(ctx); err != nil {
		text, _ := os.ReadFile(filepath.Join(s.dir, "out"))
		return 0, fmt.Errorf("%s does not answer: %w\n%s", s.kind.name, err, text[max(0, len(text)-2000):])
	}
	return time.Since(began), nil
}

// awaitReady polls until the server answers a read.
func (s *server) awaitReady(ctx context.Context) error {
	for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) { // poll often, because the startup time is being measured
		nc, err := net.Dial("tcp", s.addr())
		if err != nil {
			continue
		}
		nc.Close()
		c, err := client.Dial(ctx, client.Config{Servers: []string{s.addr()}})
		if err != nil {
			continue
		}
		_, err = c.Exists(ctx, "/zookeeper", false)
		c.Close()
		if err == nil {
			return nil
		}
	}
	return context.Cause(ctx)
}

// stop sends SIGTERM and waits for the process to exit. After 20 seconds, it sends SIGKILL.
func (s *server) stop() {
	if s.cmd == nil || s.cmd.Process == nil {
		return
	}
	group := -s.cmd.Process.Pid
	_ = syscall.Kill(group, syscall.SIGTERM)
	defer time.AfterFunc(20*time.Second, func() { _ = syscall.Kill(group, syscall.SIGKILL) }).Stop()
	_ = s.cmd.Wait()
	s.cmd = nil
}

// remove stops the server and removes its files.
func (s *server) remove() error {
	s.stop()
	return os.RemoveAll(s.dir)
}

// usage is the resource usage of a server's processes.
type usage struct {
	cpu      time.Duration // user plus system time since the start
	resident int64         // bytes
}

// usage sums the usage of the whole process group, because the script that starts Apache ZooKeeper
// may be a separate process.
func (s *server) usage() (usage, error) {
	procs, err := os.ReadDir("/proc")
	if err != nil {
		return usage{}, fmt.Errorf("CPU and memory usage can only be measured on Linux: %w", err)
	}
	var sum usage
	for _, p := range procs {
		pid, err := strconv.Atoi(p.Name())
		if err != nil {
			continue
		}
		if group, err := syscall.Getpgid(pid); err != nil || group != s.cmd.Process.Pid {
			continue
		}
		stat, err := os.ReadFile(filepath.Join("/proc", p.Name(), "stat"))
		if err != nil {
			continue
		}
		// Parse the fields after the parenthesized command name. In the numbering of proc(5), state
		// is field 3, utime and stime are 14 and 15 (in 1/100 s), and rss is 24 (in pages).
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) < 22 {
			continue
		}
		number := func(field int) int64 {
			n, _ := strconv.ParseInt(fields[field-3], 10, 64)
			return n
		}
		sum.cpu += time.Duration(number(14)+number(15)) * 10 * time.Millisecond
		sum.resident += number(24) * int64(os.Getpagesize())
	}
	return sum, nil
}

// kill sends SIGKILL to the process group and waits for the process to exit.
func (s *server) kill() {
	_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	_ = s.cmd.Wait() // the error is always "killed"
	s.cmd = nil
}
