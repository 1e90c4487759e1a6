package step

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// drainTime is how long a rank's output may be silent after the ranks' process groups were killed.
// The output stays open only if a process has left its group.
const drainTime = 500 * time.Millisecond

// A nodeStep runs the ranks of one step on this node.
type nodeStep struct {
	stream *stream
	ranks  []*process
	killed atomic.Bool // the process groups have been killed

	termination termination
}

// A process is a running rank.
type process struct {
	id         int
	cmd        *exec.Cmd
	stdin      *os.File // nil if the rank receives no input
	outputs    []*os.File
	isTerminal bool         // stdin and the only output are the same pseudo-terminal
	pmi        pmiSocket    // the zero value if the step has no PMI
	hangup     *hangupWatch // nil unless the rank's jobs count and it has a terminal
}

// readRequest reads the first frame of a connection.
func readRequest(s *stream) (req Request, err error) {
	f, err := readFrame(s.in)
	if err == nil && f.kind != frameRequest {
		err = fmt.Errorf("the first frame has the kind %q", f.kind)
	}
	if err == nil {
		err = json.Unmarshal(f.payload, &req)
	}
	return req, err
}

// runRanks runs a request until its ranks are dead. It sends SIGTERM to the ranks when the stop channel
// is closed; that channel may be nil. It returns the highest exit code, and a channel that is closed
// when the connection has ended.
func runRanks(s *stream, req *Request, stop <-chan struct{}) (code int, hungUp chan struct{}) {
	n := &nodeStep{stream: s}
	watchesHangup := req.jobWait > 0 && req.Terminal != nil && adoptOrphans()
	failed := make(map[int]Exit) // by rank
	for i, rank := range req.Ranks {
		p, err := startRank(req, rank, i == 0 && req.Terminal != nil)
		if err == nil {
			n.ranks = append(n.ranks, p)
			continue
		}
		failed[rank.ID] = startFailure(err)
	}
	done := make(chan struct{})
	defer close(done)
	hungUp = make(chan struct{})
	go func() {
		defer close(hungUp)
		n.obey()
	}()
	go func() {
		select {
		case <-stop:
			n.stop()
		case <-done:
		}
	}()
	for id, exit := range failed {
		code = max(code, exit.Code)
		s.sendJSON(frameExit, id, exit)
	}

	var exits, outputs sync.WaitGroup
	codes := make([]int, len(n.ranks))
	for i, p := range n.ranks {
		for k, output := range p.outputs {
			outputs.Go(func() { n.relay([]byte{frameStdout, frameStderr}[k], p.id, output) })
		}
		if req.PMI {
			defer p.pmi.file.Close()
			go p.pmi.relay(s, p.id, done)
		}
		if watchesHangup {
			p.hangup = watchHangup(p.cmd.Process.Pid, done)
		}
		exits.Go(func() {
			exit := p.wait(req.PMI && i == 0)
			codes[i] = exit.Code
			s.sendJSON(frameExit, p.id, exit)
			if exit.Signal == "" && n.awaitLeftovers(p, req.jobWait) {
				codes[i] = max(exit.Code, 1)
			}
		})
	}
	exits.Wait()
	n.awaitCleanup(codes)
	n.killLeftovers()
	outputs.Wait()
	s.send(frameDone, 0, nil)
	return slices.Max(append(codes, code)), hungUp
}

// startRank starts one rank in its own process group.
func startRank(req *Request, rank Rank, withTerminal bool) (_ *process, err error) {
	argv, env := req.Argv, selectGPUs(slices.Concat(req.Env, rank.Env), rank.GPUs)
	if len(rank.Argv) > 0 {
		argv = rank.Argv
	}
	if len(argv) == 0 {
		return nil, syscall.EINVAL
	}
	dir, err := filepath.Abs(req.Dir)
	if err == nil {
		_, err = os.Stat(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("working directory: %w", err)
	}
	cmd := &exec.Cmd{Path: findProgram(argv[0], Getenv(env, "PATH"), dir), Args: argv, Dir: dir, Env: append(env, "PWD="+dir), SysProcAttr: rankAttributes()}
	if unix.Access(cmd.Path, unix.X_OK) == nil { // Otherwise Start reports the reason.
		cmd.Path, cmd.Args = req.Limits.Wrap(cmd.Path, argv)
	}
	p := &process{id: rank.ID, cmd: cmd, isTerminal: withTerminal}
	var childEnds []*os.File
	if withTerminal {
		childEnds, err = p.openTerminal(*req.Terminal)
	} else {
		childEnds, err = p.openPipes(rank.Stdin)
	}
	if err == nil && req.PMI {
		var childEnd *os.File
		childEnd, err = p.openPMI()
		childEnds = append(childEnds, childEnd)
	}
	if err == nil {
		if err = cmd.Start(); err != nil {
			err = fmt.Errorf("%s: %w", argv[0], cmp.Or(errors.Unwrap(err), err))
		}
	}
	if err != nil {
		childEnds = slices.Concat(childEnds, p.outputs, []*os.File{p.stdin, p.pmi.file})
	}
	for _, f := range childEnds {
		_ = f.Close()
	}
	return p, err
}

// openPipes connects the rank's standard streams to pipes, and returns the rank's ends.
func (p *process) openPipes(hasStdin bool) (childEnds []*os.File, err error) {
	for _, output := range []*io.Writer{&p.cmd.Stdout, &p.cmd.Stderr} {
		r, w, err := os.Pipe()
		if err != nil {
			return childEnds, err
		}
		*output, p.outputs, childEnds = w, append(p.outputs, r), append(childEnds, w)
	}
	if hasStdin {
		r, w, err := os.Pipe()
		if err != nil {
			return childEnds, err
		}
		p.cmd.Stdin, p.stdin, childEnds = r, w, append(childEnds, r)
	}
	return childEnds, nil
}

// findProgram resolves a program as Slurm does: it searches the PATH, and then the working directory.
func findProgram(name, path, dir string) string {
	inDir := func(file string) string {
		if filepath.IsAbs(file) {
			return file
		}
		return filepath.Join(dir, file)
	}
	if !strings.Contains(name, "/") {
		for _, place := range filepath.SplitList(path) {
			file := inDir(filepath.Join(place, name))
			if info, err := os.Stat(file); err == nil && !info.IsDir() && unix.Access(file, unix.X_OK) == nil {
				return file
			}
		}
	}
	return inDir(name)
}

// Getenv returns the last value of a variable in env.
func Getenv(env []string, name string) (value string) {
	for _, entry := range env {
		if v, ok := strings.CutPrefix(entry, name+"="); ok {
			value = v
		}
	}
	return value
}

// gpuVariables lists the variables that name the GPUs of a process.
var gpuVariables = []string{"CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES"}

// selectGPUs restricts the GPU variables in env to the devices at the given positions. It leaves a
// variable unchanged if the script has already removed one of those positions.
func selectGPUs(env []string, positions []int) []string {
	for _, name := range gpuVariables {
		list := Getenv(env, name)
		all := strings.Split(list, ",")
		if positions == nil || list == "" || slices.ContainsFunc(positions, func(i int) bool { return i < 0 || i >= len(all) }) {
			continue
		}
		var own []string
		for _, i := range positions {
			own = append(own, all[i])
		}
		env = append(env, name+"="+strings.Join(own, ","))
	}
	return env
}

// startFailure describes a rank that could not be started. As in Slurm, the exit code is the errno.
func startFailure(err error) Exit {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return Exit{Code: int(errno), Error: err.Error()}
	}
	return Exit{Code: 1, Error: err.Error()}
}

func exitOf(state *os.ProcessState) Exit {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return Exit{Code: 128 + int(status.Signal()), Signal: status.Signal().String()}
	}
	return Exit{Code: state.ExitCode()}
}

// obey handles the launcher's frames. It kills the ranks when the connection ends.
func (n *nodeStep) obey() {
	input := make(chan []byte, 1) // The launcher awaits an acknowledgment before it sends more.
	defer close(input)
	go n.deliver(input)
	for {
		f, err := readFrame(n.stream.in)
		if err != nil {
			n.signal(syscall.SIGKILL)
			return
		}
		switch f.kind {
		case frameStdin:
			input <- f.payload
		case frameSignal:
			n.signal(unix.SignalNum(string(f.payload)))
		case framePMI:
			if i := slices.IndexFunc(n.ranks, func(p *process) bool { return p.id == f.rank }); i >= 0 {
				n.ranks[i].pmi.deliver(f.payload)
			}
		case frameResize:
			var size Window
			if json.Unmarshal(f.payload, &size) == nil && len(n.ranks) > 0 && n.ranks[0].isTerminal {
				resize(n.ranks[0].stdin, size)
			}
		}
	}
}

// deliver writes the launcher's stdin to the ranks. An empty piece ends the input.
func (n *nodeStep) deliver(input <-chan []byte) {
	const endOfTransmission = "\x04"
	for data := range input {
		for _, p := range n.ranks {
			switch {
			case p.stdin == nil:
			case len(data) > 0:
				_, _ = p.stdin.Write(data) // A rank need not read its input.
			case p.isTerminal:
				_, _ = p.stdin.WriteString(endOfTransmission)
			default:
				_ = p.stdin.Close()
			}
		}
		n.stream.send(frameAck, 0, nil)
	}
}

// killLeftovers kills the processes that the ranks have left, and limits the wait for further output.
func (n *nodeStep) killLeftovers() {
	n.signal(syscall.SIGKILL)
	n.killed.Store(true)
	for _, p := range n.ranks {
		for _, output := range p.outputs {
			_ = output.SetReadDeadline(time.Now().Add(drainTime))
		}
		if !p.isTerminal {
			_ = p.stdin.Close()
		}
	}
}

// relay sends one output of a rank to the launcher, and closes the output.
func (n *nodeStep) relay(kind byte, rank int, output *os.File) {
	defer output.Close()
	buffer := make([]byte, chunkSize)
	for {
		if n.killed.Load() {
			_ = output.SetReadDeadline(time.Now().Add(drainTime))
		}
		size, err := output.Read(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) { // This process may have been paused, so data may be waiting.
			size, err = readWaiting(output, buffer)
		}
		if size > 0 {
			n.stream.send(kind, rank, buffer[:size])
		}
		if err != nil {
			return
		}
	}
}

// readWaiting reads from a non-blocking file without waiting.
func readWaiting(f *os.File, buffer []byte) (size int, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	_ = raw.Control(func(fd uintptr) { size, _ = unix.Read(int(fd), buffer) })
	if size <= 0 {
		return 0, fs.ErrClosed
	}
	return size, nil
}
