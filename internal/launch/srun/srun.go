// Package srun implements Slurm's srun inside a job: it lays out a step on the job's nodes, starts its
// ranks through package step, and relays their input, output, signals and exit codes.
//
// Concurrent steps share the job's CPUs and GPUs. A step claims its ranks times --cpus-per-task, and
// the GPUs that it asks for, and waits while other steps use them.
package srun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/launch/step"
)

const (
	ledgerPoll = 50 * time.Millisecond // how often a waiting step checks for free resources
	killWait   = 30 * time.Second      // between SIGTERM and SIGKILL, as in Slurm
)

// These are the signals that srun passes to its ranks. Those in the first list also end a step that is
// still waiting for resources.
var (
	endingSignals = []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM}
	otherSignals  = []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGCONT, syscall.SIGXCPU}
)

// A Process holds the streams and the environment of the calling process.
type Process struct {
	Stdin          *os.File
	Stdout, Stderr io.Writer
	Env            []string
}

func (p Process) getenv(name string) string { return step.Getenv(p.Env, name) }

// A session is one call of srun.
type session struct {
	Process
	line        CommandLine
	job         *step.Job
	dir         string // the ranks' working directory
	hasTerminal bool
	isAttached  bool // the only rank is an interactive task's command; see Attach
	isGuest     bool // the only rank is srun on the job's first node; see Join
	timedOut    atomic.Bool
	signals     chan os.Signal

	shape shape
	id    int
	parts []part

	hasPMI   bool
	mpi      *mpiMonitor // nil if the step has no PMI
	mpiGrace time.Duration
}

func (s *session) isOn(option, variable string) bool {
	value, ok := s.line.Options[option]
	if !ok {
		value = cmp.Or(s.getenv(variable), "0")
	}
	return value != "0" && value != "no"
}

// notef prints a message that --quiet suppresses.
func (s *session) notef(format string, args ...any) {
	if !s.line.Has("quiet") {
		fmt.Fprintf(s.Stderr, "srun: "+format+"\n", args...)
	}
}

// Run runs a step in the job, and returns srun's exit code. The error is set if srun itself has failed.
// The caller must not exit on the signals that Run forwards.
func Run(line CommandLine, job *step.Job, p Process) (code int, err error) {
	s := &session{Process: p, line: line, job: job, hasTerminal: line.Has("pty") && isTerminal(p.Stdin), mpiGrace: mpiGrace}
	defer s.takeSignals()()
	return s.run()
}

func (s *session) run() (code int, err error) {
	limit, err := parseTimeLimit(s.line.Options["time"])
	if err == nil {
		err = s.prepare()
	}
	if err != nil {
		return 1, err
	}
	ledger, err := s.job.OpenLedger()
	if err != nil {
		return 1, err
	}
	defer ledger.Close()
	if err := s.claim(ledger); err != nil {
		return 1, err
	}

	stdin, wantsStdin, err := s.openInput()
	if err != nil {
		return 1, err
	}
	targets, err := s.targets(wantsStdin)
	if err == nil && s.hasPMI {
		s.mpi, err = newMPIMonitor(s.symbols(0)['J'], targets, s.shape.tasks, s.dir)
	}
	if err != nil {
		return 1, err
	}
	out, err := s.openOutputs(s.shape.tasks, s.symbols)
	if err != nil {
		return 1, err
	}
	return s.launch(s.job.Key, targets, stdin, out, limit)
}

func (s *session) takeSignals() (release func()) {
	s.signals = make(chan os.Signal, 8)
	for _, sig := range slices.Concat(endingSignals, otherSignals) {
		if sig != syscall.SIGHUP || !signal.Ignored(sig) { // nohup(1) stays in effect.
			signal.Notify(s.signals, sig)
		}
	}
	return func() { signal.Stop(s.signals) }
}

// prepare validates the command line against the job.
func (s *session) prepare() (err error) {
	if len(s.job.Nodes) == 0 {
		return errors.New("steps can only be started on the job's first node")
	}
	var warning string
	if s.shape, warning, err = newShape(s.line, s.getenv, s.job); err != nil {
		return fmt.Errorf("Unable to create step for job %s: %w", s.getenv("SLURM_JOB_ID"), err) //lint:ignore ST1005 Slurm's text
	}
	if warning != "" {
		s.notef("Warning: %s", warning)
	}
	if s.dir, err = filepath.Abs(s.line.Options["chdir"]); err != nil {
		return err
	}
	if s.shape.tasks > 1 {
		s.hasPMI, err = s.line.wantsPMI(s.getenv("SLURM_MPI_TYPE"))
	}
	return err
}

// claim waits until the step's resources are free, and takes them.
func (s *session) claim(ledger *step.Ledger) error {
	// A step that a rank starts could otherwise wait for that rank forever.
	overlaps := s.isOn("overlap", "SLURM_OVERLAP") || s.getenv("SLURM_STEP_ID") != ""
	var giveUp <-chan time.Time
	if seconds, ok := s.line.Options["immediate"]; ok {
		n, _ := strconv.Atoi(cmp.Or(seconds, "1"))
		giveUp = time.After(time.Duration(n) * time.Second)
	}
	for waited := false; ; waited = true {
		if err := ledger.Transact(func() error { return s.tryClaim(ledger, overlaps) }); err != nil {
			return err
		}
		switch {
		case s.parts != nil && waited:
			s.notef("Step created for job %s", s.getenv("SLURM_JOB_ID"))
			return nil
		case s.parts != nil:
			return nil
		case !waited:
			s.notef("Job %s step creation temporarily disabled, retrying (Requested nodes are busy)", s.getenv("SLURM_JOB_ID"))
		}
		select {
		case <-time.After(ledgerPoll):
		case <-giveUp:
			return errors.New("other steps use the resources, and --immediate forbids waiting")
		case sig := <-s.signals:
			if slices.Contains(endingSignals, sig) {
				return fmt.Errorf("cancelled while waiting for resources: %s", sig)
			}
		}
	}
}

// tryClaim sets s.parts and s.id if the step fits.
func (s *session) tryClaim(ledger *step.Ledger, overlaps bool) (err error) {
	free := wholeJob(s.job)
	for _, node := range s.shape.allowed {
		if v := &free[node]; !overlaps && err == nil {
			var gpuErr error
			v.cpus, err = ledger.Free(step.CPU, node, len(v.cpus))
			v.gpus, gpuErr = ledger.Free(step.GPU, node, len(v.gpus))
			err = cmp.Or(err, gpuErr)
		}
	}
	if s.parts = s.shape.place(free); err != nil || s.parts == nil {
		return err
	}
	s.id, err = ledger.NextID()
	for _, p := range s.parts {
		if !overlaps {
			err = errors.Join(err, ledger.Take(step.CPU, p.node, p.cpus), ledger.Take(step.GPU, p.node, p.gpus))
		}
	}
	return err
}

// openInput applies --input.
func (s *session) openInput() (stdin io.Reader, wants func(rank int) bool, err error) {
	pattern := s.line.Options["input"]
	if s.hasTerminal {
		pattern = "0"
	}
	path, _ := resolvePattern(pattern, 0, s.symbols)
	if last, _ := resolvePattern(pattern, s.shape.tasks-1, s.symbols); last != path {
		return nil, nil, errors.New("--input cannot name a different file for each task: redirect the input in the step's command")
	}
	if stdin = s.Stdin; path != "" {
		if !filepath.IsAbs(path) {
			path = filepath.Join(s.dir, path)
		}
		stdin, err = os.Open(path)
	}
	return stdin, func(rank int) bool { _, selected := resolvePattern(pattern, rank, s.symbols); return selected }, err
}

// launch starts the ranks and supervises them until all have ended.
func (s *session) launch(key step.PrivateKey, targets []step.Target, stdin io.Reader, out *outputs, limit time.Duration) (code int, err error) {
	if s.hasTerminal {
		targets[0].Terminal = new(windowOf(s.Stdin))
		restore, err := makeRaw(s.Stdin)
		if err != nil {
			return 1, err
		}
		defer restore()
		signal.Notify(s.signals, syscall.SIGWINCH)
	}
	run, err := step.Start(context.Background(), key, targets, stdin)
	if err != nil {
		return 1, err
	}
	defer run.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stop := make(chan time.Duration, 1)
	stopAfter := func(delay time.Duration) {
		select {
		case stop <- delay:
		case <-ctx.Done():
		}
	}
	go s.control(ctx, run, limit, stop)

	var status exitStatus
	var failures string // messages that are not printed yet
	wait, _ := strconv.Atoi(cmp.Or(s.line.Options["wait"], s.getenv("SLURM_WAIT")))
	for e := range run.Events {
		if s.mpi != nil && s.mpi.observe(run, e) {
			stopAfter(s.mpiGrace)
		}
		switch {
		case e.IsPMI:
		case e.Lost != nil:
			err = cmp.Or(err, e.Lost)
			stopAfter(0)
		case e.Exit != nil:
			if status.add(e.Exit); e.Exit.Code != 0 && !s.isAttached || e.Exit.Error != "" && s.isGuest {
				failures += describeExit(targets[e.Target].Name, e.Rank, e.Exit)
			}
			if e.Exit.Code != 0 && s.isOn("kill-on-bad-exit", "SLURM_KILL_BAD_EXIT") {
				stopAfter(0)
			} else if wait > 0 || s.hasTerminal && e.Rank == 0 && (!s.isAttached || s.isGuest) { // A task's agent awaits background jobs.
				stopAfter(time.Duration(wait) * time.Second)
			}
			if len(out.byRank) > 1 { // A single rank's message follows its output.
				fmt.Fprint(s.Stderr, failures)
				failures = ""
			}
		default:
			if out.write(e.Rank, e.IsStderr, e.Data); out.err != nil {
				stopAfter(0)
			}
		}
	}
	if err = cmp.Or(err, run.StdinError(), out.close()); s.hasTerminal {
		failures = strings.ReplaceAll(failures, "\n", "\r\n")
	}
	fmt.Fprint(s.Stderr, failures)
	if err == nil && s.timedOut.Load() {
		err = errors.New("the step was cancelled due to its time limit")
	}
	switch {
	case err != nil:
		return max(status.code, 1), err
	case s.mpi != nil && s.mpi.failure != nil: // The other ranks' signals are only a consequence.
		return s.mpi.failure.Code, errors.New(s.mpi.failure.Reason)
	case s.mpi == nil || status.code != 0:
	case s.mpi.ranAlone() && s.mpi.lacksPMI(): // A serial program can link MPI because of a library such as HDF5.
		return 1, errRanAlone
	case s.mpi.mayHaveRunAlone():
		return 1, errMayHaveRunAlone
	}
	return status.code, nil
}

// control forwards signals, and terminates the step at its time limit or after a delay from the stop
// channel. It has its own goroutine, because writing the output may block.
func (s *session) control(ctx context.Context, run *step.Run, limit time.Duration, stop <-chan time.Duration) {
	var timeout, terminate, kill <-chan time.Time
	var terminateAt time.Time
	var hasForwardedTerm bool // Many programs abort their cleanup on a second SIGTERM, so srun adds none.
	if limit > 0 {
		timeout = time.After(limit)
	}
	for {
		select {
		case sig := <-s.signals:
			switch {
			case sig == syscall.SIGWINCH:
				run.Resize(windowOf(s.Stdin))
			case sig != syscall.SIGTERM:
				run.Signal(sig.(syscall.Signal))
			case kill == nil:
				hasForwardedTerm = true
				run.Signal(syscall.SIGTERM)
			}
		case delay := <-stop:
			if at := time.Now().Add(delay); kill == nil && (terminate == nil || at.Before(terminateAt)) {
				terminate, terminateAt = time.After(delay), at
			}
		case <-timeout:
			s.timedOut.Store(true)
			terminate, terminateAt = time.After(0), time.Now()
		case <-terminate:
			run.Signal(syscall.SIGCONT)
			if kill == nil && (!hasForwardedTerm || s.timedOut.Load()) {
				run.Signal(syscall.SIGTERM)
			}
			kill = time.After(killWait)
		case <-kill:
			run.Signal(syscall.SIGKILL)
		case <-ctx.Done():
			return
		}
	}
}

// exitStatus combines the exits of the ranks.
type exitStatus struct {
	code     int
	signaled bool
}

// add records an exit. As in Slurm, the first fatal signal overrides the highest exit code.
func (e *exitStatus) add(exit *step.Exit) {
	if !e.signaled && (exit.Signal != "" || exit.Code > e.code) {
		e.code, e.signaled = exit.Code, exit.Signal != ""
	}
}

// describeExit returns Slurm's message about a rank's failure.
func describeExit(node string, rank int, exit *step.Exit) string {
	how := fmt.Sprintf("Exited with exit code %d", exit.Code)
	if exit.Signal != "" {
		how = strings.ToUpper(exit.Signal[:1]) + exit.Signal[1:]
	}
	text := fmt.Sprintf("srun: error: %s: task %d: %s\n", node, rank, how)
	if exit.Error != "" {
		text = fmt.Sprintf("srun: error: %s: %s\n", node, exit.Error) + text
	}
	return text
}
