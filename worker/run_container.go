package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// containerDir is the subdirectory of the data directory that holds the state of containers.
const containerDir = "containers"

// findRuntime returns the container runtime, or nil if the worker has none.
func (c *Config) findRuntime() (*container.Runtime, error) {
	r, err := container.Find(c.ContainerRuntime, c.Guard, c.RunAs != "" || c.RunAsOwner, filepath.Join(c.Dir, containerDir))
	if err != nil {
		return nil, fmt.Errorf("worker: container runtime: %w", err)
	}
	return r, nil
}

// leftoverContainers returns a function that deletes the containers of an earlier worker.
func (w *Worker) leftoverContainers(ctx context.Context) (remove func()) {
	paths := container.Leftovers(filepath.Join(w.cfg.Dir, containerDir))
	return func() {
		if err := container.RemoveLeftovers(ctx, paths); err != nil {
			w.cfg.Log.Warn().Err(err).Msg("cannot delete the stopped containers of an earlier worker")
		}
	}
}

// containerEnviron removes the variables that describe the host from env, unless the task sets them.
func containerEnviron(env []string, a *attempt) []string {
	return slices.DeleteFunc(env, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		_, isOwn := a.spec.Env[name]
		_, isSecret := a.secrets[name]
		return !isOwn && !isSecret && slices.Contains([]string{"PATH", "HOME", "LANG", "USER", "LOGNAME", "TMPDIR"}, name)
	})
}

// usesImageDir reports whether the task's working directory is in its image instead of on the host.
func (a *attempt) usesImageDir() bool {
	if a.spec.Image == "" || !filepath.IsAbs(a.spec.Dir) {
		return false
	}
	_, err := statAsUser(a.runAs(), a.spec.Dir)
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || filepath.Clean(a.spec.Dir) == "/"
}

// prepareContainer changes req so that it runs the container runtime's client instead of the command.
// The caller must pass the container to closeContainer.
func (w *Worker) prepareContainer(a *attempt, req *guard.Request) (*container.Container, error) {
	s := &a.spec
	if reg := (task.Registration{Runtime: w.runtimeName()}); !(task.Demand{Image: s.Demand().Image}).MetBy(&reg) {
		return nil, cannotStartHere(container.ExitNotStarted, fmt.Errorf("worker %s has no container runtime for the image %s", a.instance, s.Image))
	}
	_, amd := a.gpus.Environ()["ROCR_VISIBLE_DEVICES"]
	var jobMounts []container.Mount
	if a.jobFile != "" {
		jobMounts = []container.Mount{{Path: filepath.Dir(a.jobFile)}, {Path: a.job.Bin, ReadOnly: true}, {Path: w.cfg.Guard[0], ReadOnly: true}}
	}
	if !a.usesImageDir() {
		jobMounts = append(jobMounts, container.Mount{Path: req.Dir})
	}
	c, err := w.containers.Prepare(container.Options{
		Image: s.Image, CPUs: s.Needs[task.CPUs], Memory: s.Needs[task.Memory], MemoryCap: w.cgroups.memory, GPUs: a.gpus.IDs, AMD: amd,
		As: req.As, Env: dedupEnv(slices.Clone(a.user.env)),
		Job: container.Job{
			Spec: task.Spec{
				Shell: s.Shell, Argv: s.Argv, Interpreter: s.Interpreter, Schedule: s.Schedule, Env: s.Env, PathPrefix: a.job.Bin, Version: s.Version,
			},
			Env: containerEnviron(req.Env, a), Dir: req.Dir, Stdin: req.Stdin, Grace: w.grace(a), JobWait: req.JobWait,
		},
		Mounts: append(jobMounts, []container.Mount{
			{Path: filepath.Dir(a.result)}, {Path: a.afterDir}, {Path: a.stepsDir()}, {Path: a.progressSocket},
			{Path: a.endedOutput, ReadOnly: true}, {Path: req.Stdin, ReadOnly: true},
		}...),
	})
	if err != nil {
		return nil, cannotStartHere(container.ExitNotStarted, err)
	}
	req.Path, req.Argv, req.Env, req.Stdin, req.Dir = c.Path, c.Argv, c.Env, c.Stdin, "/"
	req.JobWait = 0 // The processes that the client leaves belong to the runtime.
	if c.LimitsMemory {
		req.Cgroup = ""
	}
	return c, nil
}

func (w *Worker) runtimeName() string {
	if w.containers == nil {
		return ""
	}
	return w.containers.Name
}

func (w *Worker) closeContainer(c *container.Container) {
	if err := c.Close(); err != nil {
		w.cfg.Log.Warn().Err(err).Msg("cannot delete a container")
	}
}

// finishContainer waits until the container's command is dead, and replaces the client's exit status
// in end with the command's. The error is set if the command did not start or its outcome is unknown.
func finishContainer(c *container.Container, image string, end *commandEnd) (outOfMemory bool, err error) {
	code := end.Code
	if end.Signal != 0 || end.GuardDied {
		code = -1
	}
	report, state := c.Finish(code)
	end.Usage, end.Leftovers = proc.Usage{}, 0
	// Init kills the command if the client exits first, which happens when the runtime's daemon dies.
	lostDaemon := code >= 0 && code != report.Code && report.Signal == syscall.SIGKILL && !report.OutOfMemory
	if c.Terminated() || lostDaemon {
		end.blame(errContainerStopped)
	}
	switch {
	case state == container.NotStarted:
		end.Code, end.Signal = container.ExitNotStarted, 0
		stderr := bytes.TrimSpace(end.Stderr.Tail)
		return false, localError{fmt.Errorf("%s could not start a container from the image %s: %s", c.Argv[0], image, stderr[max(0, len(stderr)-maxErrorText/2):])}
	case state == container.Started, code != report.Code:
		if end.Usage = report.Usage; code == 0 {
			end.Code = container.ExitNotStarted
		}
		return false, fmt.Errorf("the container or its %s process ended unexpectedly", c.Argv[0])
	}
	end.Usage, end.Signal, end.Leftovers = report.Usage, report.Signal, report.Leftovers
	end.JobsFinished = report.JobsFinished
	if report.StartError != "" {
		err = fmt.Errorf("in the image %s: %s", image, report.StartError)
	}
	if report.NoDir {
		err = localError{err}
	}
	return report.OutOfMemory, err
}

// daemonPause is how long a worker keeps a task while Docker's daemon is down.
const daemonPause = 5 * time.Second

// waitedForDaemon reports whether a container has not started because Docker's daemon was stopped, and no
// other worker can take the task. It then pauses, and the caller must hand the task back.
func (w *Worker) waitedForDaemon(ctx context.Context, a *attempt, c *container.Container) bool {
	if a.assigned.MayDecline && !a.isShare || !c.DaemonStopped(ctx) {
		return false
	}
	w.cfg.Log.Warn().Str("task", string(a.displayID())).Msg("the Docker daemon is not responding; the task waits for it")
	_ = async.Sleep(ctx, daemonPause)
	return true
}

// recordContainerError adds an error from finishContainer to the record of a failed attempt. In an
// attempt that the worker has stopped, the error is only a consequence.
func recordContainerError(r *task.Attempt, err error) {
	if err != nil && r.Outcome == task.OutcomeFailed {
		r.Error, r.Declined = strings.TrimSuffix(strings.ToValidUTF8(err.Error(), "")+"; "+r.Error, "; "), isLocal(err)
	}
}

// startInContainer is the [container.Starter]. It runs inside the container, so it finds the image's
// programs and shells.
func startInContainer(job *container.Job, attr *os.ProcAttr) (p *os.Process, exit int, err error) {
	path, argv, err := commandOf(nil, &job.Spec, job.Env, job.Dir)
	if err == nil {
		err = checkExecutable(nil, path)
	}
	if err == nil {
		p, err = os.StartProcess(path, argv, attr)
		if errors.Is(err, syscall.ENOEXEC) && !isELF(path) { // a script without a #! line
			p, err = os.StartProcess(systemShell, append([]string{"sh", path}, argv[1:]...), attr)
		}
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			err = classifyStartError(guard.End{Errno: errno}, path)
		}
	}
	if e, ok := errors.AsType[*startError](err); ok {
		return nil, e.exit, err
	}
	return p, exitNotExecutable, err
}

func isELF(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var magic [4]byte
	_, _ = f.Read(magic[:])
	return string(magic[:]) == "\x7fELF"
}
