package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/mwqueue/mw/worker/internal/progress"
)

// Exit codes that follow the shell's conventions.
const (
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignal        = 128 // added to the signal number
)

var errNoGuard = &startError{exitNotExecutable, errors.New("worker: no guard configured: this worker runs handlers only")}

// runCommand runs a command through the guard and returns the attempt record. An error means that
// this worker could not start the command; a failure of the command itself is in the record.
// Cancelling ctx kills the command. The live context is the same as ctx, but without the task's
// timeout and expiry.
func (w *Worker) runCommand(live, ctx context.Context, a *attempt, deadline time.Time) (task.Attempt, error) {
	if a.adopted != nil {
		defer w.release(&a.adopted.launch)
		return w.awaitCommand(live, ctx, a, &a.adopted.launch)
	}
	if err := w.dir.disk.checkBefore(a); err != nil {
		return task.Attempt{}, err
	}
	dir, scratch, err := w.workingDir(a)
	if err != nil {
		return startFailure(err)
	}
	if scratch != nil {
		a.scratchDir = dir
	}
	l := &launch{dir: dir, scratch: scratch}
	defer w.release(l)
	if l.inputs, err = w.placeInputs(ctx, a, dir); err != nil {
		return inputFailure(ctx, err)
	}
	if l.socket = a.user.sockets.Take(a.progress); l.socket != nil {
		a.progressSocket = l.socket.Path
	}
	if a.spec.Nodes > 0 {
		if a, l.jobFiles, err = w.prepareJob(a, dir); err != nil {
			return startFailure(err)
		}
	}
	if a, err = withScriptFile(a); err != nil {
		return startFailure(err)
	}
	req, err := w.guardRequest(a, dir, deadline)
	if err != nil {
		return startFailureIn(a.runAs(), dir, scratch != nil, err)
	}
	if a.isShare { // Only the first worker records the task's output.
		req.Stdout, req.Stderr = os.DevNull, os.DevNull
	}
	if len(w.cfg.Guard) == 0 {
		return startFailure(errNoGuard)
	}
	if req.Stdin, err = w.dir.writeStdin(a); err != nil {
		return startFailure(err)
	}
	if in := a.spec.Inputs; in != nil && in.Stdin != "" {
		req.Stdin, err = w.downloadStdin(ctx, a)
	}
	if l.stdin = req.Stdin; err != nil {
		return inputFailure(ctx, err)
	}
	if err := raiseMemory(ctx, a); err != nil {
		return launchFailure(context.Cause(ctx), err)
	}
	if a.spec.MaxMemory > 0 {
		a.assignment.raisedMemory.Store(a.spec.Allocation().Memory)
	}
	if l.group, err = w.takeCgroup(a, &req); err != nil {
		return task.Attempt{}, err
	}
	if a.spec.Image != "" {
		if l.container, err = w.prepareContainer(a, &req); err != nil {
			return startFailure(err)
		}
	}
	l.began, l.path = time.Now(), req.Path
	if l.jobFiles != nil {
		w.applySubmitterLimits(a, &req)
		l.jobEnv = req.Env
	}
	if l.cmd, err = w.launcher.Start(ctx, req); err != nil {
		return launchFailure(context.Cause(ctx), err)
	}
	return w.awaitCommand(live, ctx, a, l)
}

// A launch holds a command, and everything that was set up for it.
type launch struct {
	cmd       *guard.Command
	began     time.Time
	path, dir string

	// These fields are zero if the command does not need them.
	scratch, jobFiles *scratch
	jobEnv            []string // for guest agents
	inputs            *placedInputs
	socket            *progress.Socket
	stdin             string
	group             *proc.CommandCgroup
	container         *container.Container
}

// leftFiles removes the unchanged inputs from the command's scratch directory, and reports whether files remain
// that the attempt would keep.
func (l *launch) leftFiles(a *attempt) bool {
	if l.scratch == nil {
		return false
	}
	if l.inputs != nil {
		l.inputs.removeUnchanged()
	}
	if a.keepsOnlyOutputs() {
		return hasOutputs(l.dir, a.spec.Outputs)
	}
	return !l.scratch.isPristine()
}

// keepsOnlyOutputs reports whether a success keeps only the files that the spec's outputs select.
func (a *attempt) keepsOnlyOutputs() bool { return a.spec.Version >= 2 || len(a.spec.Outputs) > 0 }

// selectFiles removes the files that the attempt does not keep from its scratch directory, and returns the inherited
// files that it passes on. After a success in version 2 or with outputs, only the outputs remain.
func (l *launch) selectFiles(a *attempt, r *task.Attempt) (passed []passedFile) {
	if l.inputs != nil {
		l.inputs.report(a, r)
	}
	if a.keepsOnlyOutputs() && r.Outcome == task.OutcomeDone && l.scratch != nil {
		if len(a.spec.Outputs) == 0 && l.scratch.isPristine() {
			return nil
		}
		err := keepOutputs(l.dir, a.spec.Outputs)
		if err == nil {
			return nil
		}
		r.Outcome, r.Error = task.OutcomeFailed, strings.TrimPrefix(r.Error+"; outputs: "+err.Error(), "; ")
	}
	if l.inputs != nil {
		passed = l.inputs.removeUnchanged()
	}
	if a.spec.Version >= 2 {
		return nil
	}
	return passed
}

// release removes everything that was set up for a command.
func (w *Worker) release(l *launch) {
	if l.container != nil {
		w.closeContainer(l.container)
	}
	if l.group != nil {
		w.cgroups.pool.Return(l.group)
	}
	if l.stdin != "" {
		_ = os.Remove(l.stdin)
	}
	if l.jobFiles != nil {
		w.dir.returnScratch(l.jobFiles)
	}
	if l.socket != nil {
		l.socket.Free()
	}
	if l.inputs != nil {
		_ = l.inputs.root.Close()
	}
	if l.scratch != nil {
		w.dir.returnScratch(l.scratch)
	}
}

// awaitCommand is the part of runCommand that follows the command's start.
func (w *Worker) awaitCommand(live, ctx context.Context, a *attempt, l *launch) (task.Attempt, error) {
	dir, scratch, ctr := l.dir, l.scratch, l.container
	if !a.isShare {
		a.parent.KillOnHalt(ctx, l.cmd)
	}
	end := w.commands.wait(ctx, a, l, w.grace(a))
	memory := proc.EnoughMemory
	if l.group != nil {
		memory = l.group.Finish(w.killsDaemons(a), end.KilledCgroup || end.GuardDied || end.Stuck)
	}
	if end.Unstarted && !end.GuardDied {
		return launchFailure(end.cause, errNeverRan)
	}
	if end.Terminated() && w.shuttingDown.Load() {
		end.blame(guard.ErrShutdown)
	}
	if a.isShare && l.cmd.Interrupted() { // The shutdown may have ended the ranks, and thereby the task's command.
		end.cause = guard.ErrShutdown
	}
	if memory == proc.OverOwnLimit {
		end.End = execErrorAsKill(end.End)
	}
	if end.Unstarted || end.Errno != 0 && end.cause == nil && !end.Revoked {
		return startFailureIn(a.runAs(), dir, scratch != nil, diagnoseStartError(a.runAs(), end.End, l.path))
	}
	var containerErr error
	if ctr != nil && memory != proc.EnoughMemory && (memory == proc.OverOwnLimit || end.Signal != 0) {
		ctr.Finish(-1) // The client was in the cgroup, so its status is the command's.
	} else if ctr != nil {
		var outOfMemory bool
		outOfMemory, containerErr = finishContainer(ctr, a.spec.Image, &end)
		if outOfMemory {
			memory = proc.OverOwnLimit
		}
	}
	if isLocal(containerErr) && end.cause == nil && w.waitedForDaemon(ctx, a, ctr) {
		return task.Attempt{}, errNeverRan
	}
	r := commandRecord(end.End, end.cause, a.assigned.Charged())
	recordContainerError(&r, containerErr)
	if end.cause == errContainerStopped {
		w.limitContainerStops(a, &r)
	}
	if end.Stdout.Masked {
		attempts.WarnMaskedStdout(&r)
	}
	if memory != proc.EnoughMemory {
		recordOutOfMemory(&r, a.spec, memory)
		w.outOfMemory.Add(1)
	} else if l.group == nil && (ctr == nil || !ctr.LimitsMemory) {
		warnIfOverRequest(&r, a.spec.Needs[task.Memory])
	}
	if a.isShare {
		if l.leftFiles(a) {
			r.Files = 1 // The files are not counted, because they are not kept.
		}
		return r, nil
	}
	a.recordJournal(end.cause, &r)
	end.recordLeftovers(&r, w.jobWait(a))
	end.failIfSignalSuspected(&r)
	w.awaitReconnection(live, a, &r)
	w.dir.outputs.Added(outputError(end.End), r.StdoutBytes, r.StderrBytes)
	if r.Outcome == task.OutcomeFailed && !r.Permanent && memory == proc.EnoughMemory && r.Awaits == "" {
		w.dir.excuseFailure(a, scratch, l.began, &r)
	}
	passed := l.selectFiles(a, &r)
	if scratch != nil && !scratch.isPristine() {
		recordUnreadableFiles(dir, &r)
		if !w.storeFiles(live, a, dir, &r) {
			w.keepFiles(live, a, dir, &r)
		}
	}
	w.storePassed(live, a, passed, &r)
	if r.Error != "" { // output or files may have been lost, so the next attempt needs a fresh check
		_ = w.dir.disk.check(0)
	}
	return r, nil
}

// errNeverRan means that the worker aborted an attempt before sending its command to the guard. The
// task is handed back without a record, so an at-most-once task can still run elsewhere.
var errNeverRan = errors.New("worker: attempt aborted before it started")

// launchFailure decides the outcome of an attempt whose command never reached the guard. The cause
// parameter is the reason why the worker aborted the attempt, or nil. If cause is nil or a timeout,
// the worker is at fault and launchFailure returns err. If the attempt was interrupted, it returns
// errNeverRan.
func launchFailure(cause, err error) (task.Attempt, error) {
	if cause == nil || errors.Is(cause, ErrTimedOut) {
		return task.Attempt{}, err
	}
	if outcomeOf(cause) == task.OutcomeInterrupted {
		return task.Attempt{}, errNeverRan
	}
	return task.Attempt{Outcome: outcomeOf(cause)}, nil
}

// keepFiles stores the files that a command left in its scratch directory. With [Config.Keep] this
// can be slow. The attempt is reported only afterwards, so that the files of a successful task are
// always available. If the worker stops or loses its session first, the attempt is recorded as
// interrupted and the task runs again. Any other loss of the files fails a success.
func (w *Worker) keepFiles(live context.Context, a *attempt, dir string, r *task.Attempt) {
	ctx, cancel := withGracePeriod(live, w.grace(a))
	defer cancel()
	files, err := w.dir.outputs.KeepFiles(ctx, a.output(), dir)
	if r.Files = files; err == nil {
		return
	}
	reason := warning.FilesNotKept + ": " + err.Error()
	if r.Outcome == task.OutcomeDone && ctx.Err() == nil {
		failSuccess(r, reason+filesRemedy)
		return
	}
	if r.Error = strings.TrimPrefix(r.Error+"; "+reason, "; "); r.Outcome == task.OutcomeDone {
		r.Outcome = task.OutcomeInterrupted
	}
}

// filesRemedy ends the error of a command whose scratch directory cannot be kept.
const filesRemedy = "; delete the files that are not needed before the command exits, or select the others with --outputs"

// failSuccess fails a successful attempt whose work or files are incomplete. The failure is final, because a retry
// would repeat the effects of the finished work.
func failSuccess(r *task.Attempt, reason string) {
	r.Outcome, r.Permanent = task.OutcomeFailed, true
	r.Error = strings.TrimSuffix(reason+"; "+r.Error, "; ")
}

// withGracePeriod returns a context that outlives an interruption of the live context by the given
// grace period. If the live context was interrupted before the call, the returned context is
// cancelled immediately, because the command has used up the grace period. Cancelling the task does
// not cancel the returned context, because users may still need the task's files.
func withGracePeriod(live context.Context, grace time.Duration) (ctx context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(context.WithoutCancel(live))
	interrupt := func(after time.Duration) {
		cause := context.Cause(live)
		if cause == nil || outcomeOf(cause) != task.OutcomeInterrupted {
			return
		}
		_ = async.Sleep(ctx, after)
		end(cause)
	}
	interrupt(0)
	stop := context.AfterFunc(live, func() { interrupt(grace) })
	return ctx, func() { stop(); end(nil) }
}

// workingDir returns the command's working directory: the directory in the spec, or else a scratch
// directory.
func (w *Worker) workingDir(a *attempt) (dir string, s *scratch, err error) {
	if a.spec.Dir == "" || a.hookLacksDir() {
		if s, err = w.dir.takeScratch(a.runAs()); err != nil {
			return "", nil, err
		}
		return s.path, s, nil
	}
	if a.usesImageDir() {
		return a.spec.Dir, nil, nil
	}
	info, err := statAsUser(a.runAs(), a.spec.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		const remedy = "use a shared directory, or upload files with --input instead"
		return "", nil, cannotStartHere(exitNotExecutable,
			fmt.Errorf("worker %s has no directory %s (%s)", a.instance, a.spec.Dir, remedy))
	}
	if err == nil && !info.IsDir() {
		err = &fs.PathError{Op: "chdir", Path: a.spec.Dir, Err: syscall.ENOTDIR}
	}
	if err == nil {
		dir, err = filepath.Abs(a.spec.Dir)
	}
	if err != nil {
		return "", nil, cannotStartHere(exitNotExecutable, fmt.Errorf("working directory: %w", err))
	}
	if a.hasOtherDir() {
		const format = "the directory %s on worker %s is not shared with the submitting machine: " +
			"transfer files with --input and --fetch, pass --scratch if the command needs none, or pass --dir to use the worker's own directory"
		return "", nil, cannotStartHere(exitNotExecutable, fmt.Errorf(format, a.spec.Dir, a.instance))
	}
	return dir, nil, nil
}

// hasOtherDir reports whether the spec's directory stands for the submitter's own, and this worker has a different
// directory at that path.
func (a *attempt) hasOtherDir() (isOther bool) {
	if a.spec.DirID == "" {
		return false
	}
	_ = a.runAs().Do(func() error { // If this fails, the command cannot start either.
		isOther = filetree.IsOtherDir(a.spec.Dir, a.spec.DirID)
		return nil
	})
	return isOther
}

// writeStdin writes the task's stdin to a file and returns the path, or "" if the task has no
// stdin. The caller must remove the file.
func (d *directory) writeStdin(a *attempt) (path string, err error) {
	if len(a.spec.Stdin) == 0 {
		return "", nil
	}
	path = d.attemptPath(a, stdinSuffix)
	err = os.WriteFile(path, a.spec.Stdin, 0o600)
	if err == nil {
		err = a.runAs().Own(path) // so that the command can open /dev/stdin
	}
	if err != nil {
		_ = os.Remove(path)
		return "", fmt.Errorf("stdin: %w", err)
	}
	return path, nil
}

// guardRequest builds the request that makes the guard run the attempt's command.
func (w *Worker) guardRequest(a *attempt, dir string, deadline time.Time) (guard.Request, error) {
	base := a.user.env
	if len(w.cfg.passed) > 0 { // They are not part of a.user.env, which also configures the container runtime.
		base = slices.Concat(w.cfg.passed, base)
	}
	if a.spec.HookOf != "" {
		base = slices.Concat(base, w.cfg.HookEnv)
	}
	base = w.cfg.withServerAccounts(w.cfg.withCurrentServers(base), &a.spec)
	if a.spec.Exclusive {
		base = append(slices.Clip(base), "MW_CPUS="+strconv.Itoa(w.cfg.Slots))
	}
	env := environ(base, a, dir, deadline)
	if w.cfg.HideGPUs && len(a.gpus.IDs) == 0 {
		env = hideGPUs(env)
	}
	var path string
	var argv []string
	if a.spec.Image == "" { // In a container, startInContainer finds the program.
		var err error
		if path, argv, err = commandOf(a.runAs(), &a.spec, env, dir); err != nil {
			return guard.Request{}, err
		}
	}
	reserve := w.cfg.OutputTotal / 8 // held back from the quota, so that one command cannot starve the others
	return guard.Request{
		Lease: a.lease, Path: path, Argv: argv, Env: env, Dir: dir, Limit: w.cfg.OutputLimit,
		Total: w.cfg.OutputTotal - reserve - w.blobs.spooledBytes(&w.cfg), Share: reserve / int64(2*w.cfg.Slots),
		Stdout: w.dir.outputs.Path(a.output(), "stdout"), Stderr: w.dir.outputs.Path(a.output(), "stderr"),
		Short: a.unit != nil, As: a.runAs().Credential(), Mask: a.secretValues(), Tolerance: w.tolerance(a),
		Private: a.hidesFiles(), RaisesOOMScore: w.raisesOOMScores(), JobWait: w.jobWait(a),
	}, nil
}

// commandRecord builds the attempt record for a command that the guard ran. The cause parameter is
// the reason why the worker killed the command, or nil. The charged parameter is true if a crash of
// the guard counts against this task.
func commandRecord(e guard.End, cause error, charged bool) task.Attempt {
	r := task.Attempt{
		Stdout: e.Stdout.Tail, StdoutBytes: e.Stdout.Bytes,
		Stderr: e.Stderr.Tail, StderrBytes: e.Stderr.Bytes,
		Exit: e.Code, Error: outputError(e),
		CPUMillis: e.Usage.CPU.Milliseconds(), PeakMemory: e.Usage.Memory,
	}
	if e.Signal != 0 {
		r.Exit = exitSignal + int(e.Signal)
		r.Signal = unix.SignalName(e.Signal)
	}
	if e.Stuck {
		r.Error = "the process is stuck in a system call and did not exit after SIGKILL; its output is unknown"
	}
	switch {
	case e.GuardDied:
		r.Outcome, r.Error = task.OutcomeLost, "the guard process died"
		if !charged {
			r.Outcome = task.OutcomeInterrupted
		}
	case cause == errDisconnected:
		r.Outcome = task.OutcomeInterrupted
		warnOfStop(&r, cause)
	case e.Revoked:
		r.Outcome = task.OutcomeInterrupted
	case cause != nil:
		r.Outcome = outcomeOf(cause)
		warnOfStop(&r, cause)
	case r.Exit == 0:
		r.Outcome = task.OutcomeDone
	default:
		r.Outcome = task.OutcomeFailed
	}
	return r
}

// warnOfStop records why a command was stopped, unless its outcome shows that.
func warnOfStop(r *task.Attempt, cause error) {
	var code string
	switch cause {
	case errDisconnected:
		code = warning.Disconnected
	case errRequeued:
		code = warning.Requeued
	case errPreempted:
		code = warning.Preempted
	case errPreemptedForGood:
		code = warning.PreemptedCancelled
	case guard.ErrShutdown, errContainerStopped:
		code = warning.Shutdown
	default:
		return
	}
	warning.Add(r, task.Warning{Code: code, Message: cause.Error()})
}

// outputError describes which streams were not stored completely, and why. It returns "" if both
// were stored.
//
// Clients search the record for the text "not kept", so do not change it.
func outputError(e guard.End) string {
	var faults []string
	for _, s := range []struct{ name, fault string }{{"stdout", e.Stdout.Fault}, {"stderr", e.Stderr.Fault}} {
		if s.fault != "" {
			faults = append(faults, s.name+" not kept: "+s.fault)
		}
	}
	return strings.Join(faults, "; ")
}

// diagnoseStartError is like classifyStartError, but also inspects the executable to find a more
// precise reason. If the spec gave an absolute path, the executable was not checked before the
// start.
func diagnoseStartError(user *account.Account, e guard.End, path string) error {
	err := classifyStartError(e, path)
	if _, blamed := errors.AsType[*startError](err); blamed {
		return cmp.Or(user.Do(func() error { return checkExecutable(user, path) }), err)
	}
	return err
}

// classifyStartError returns the reason why the guard did not start a command. The error is a
// startError only if the task is at fault.
func classifyStartError(e guard.End, path string) error {
	if e.Unstarted {
		return errors.New("the worker's supervisor process, which starts commands, is not running")
	}
	fault := fmt.Errorf("exec: %w", e.Errno) // Every viewer can read a worker's fault, so it omits the program.
	if e.GuardFault {
		return fault
	}
	err := fmt.Errorf("exec %s: %w", path, e.Errno)
	switch e.Errno {
	// The machine is out of resources, or broken.
	case syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.EIO:
		return fault
	case syscall.ENOENT: // the file exists, so its interpreter is missing
		return cannotStartHere(exitNotFound, fmt.Errorf("exec %s: %w", path, guard.ErrNoInterpreter))
	case syscall.E2BIG, syscall.EINVAL: // the arguments are too long or invalid
		return &startError{exitNotExecutable, err}
	}
	return cannotStartHere(exitNotExecutable, err)
}

// startFailure converts a startError into the record of a failed attempt. It returns any other
// error unchanged. The record's Declined field is provisional; see attempt.applySafeguards.
func startFailure(err error) (task.Attempt, error) {
	e, ok := errors.AsType[*startError](err)
	if !ok {
		return task.Attempt{}, err
	}
	return task.Attempt{Outcome: task.OutcomeFailed, Exit: e.exit, Error: err.Error(), Declined: isLocal(err)}, nil
}

// startFailureIn is like startFailure, but blames the worker if dir is a scratch directory that was
// removed or made inaccessible. The kernel reports those cases with the same errors as a missing or
// forbidden executable.
func startFailureIn(user *account.Account, dir string, isScratch bool, err error) (task.Attempt, error) {
	if isScratch {
		if gone := user.Do(func() error { return user.Access(dir, unix.X_OK) }); gone != nil {
			return task.Attempt{}, fmt.Errorf("scratch directory: %w", gone)
		}
	}
	return startFailure(err)
}

// hookLacksDir reports whether a hook of version 1 must run in a scratch directory. A missing directory may
// be the failure that the hook reports. A hook that names a file in the directory needs another worker instead.
func (a *attempt) hookLacksDir() bool {
	s := &a.spec
	if s.HookOf == "" || s.Shell == "" || s.Image != "" || s.Version >= 2 || strings.Contains(s.Shell, "./") {
		return false
	}
	_, err := statAsUser(a.runAs(), s.Dir)
	return err != nil || a.hasOtherDir()
}
