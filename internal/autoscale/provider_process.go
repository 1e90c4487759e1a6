package autoscale

import (
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"

	"github.com/mwqueue/mw/internal/records"
)

// Processes is the [Provider] that runs one local process per worker. The processes outlive the
// autoscaler.
type Processes struct {
	Launch

	// Command is a shell command that starts the worker elsewhere. It may run for as long as the worker,
	// like ssh, or exit with 0 before the worker starts, like a cloud CLI. If it is empty, the process
	// is the worker.
	Command string

	started map[records.Ticket]*process
}

type process struct {
	pid    int
	exited chan struct{}
	err    error // valid once the exited channel is closed
}

func (p *process) isRunning() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Start implements [Provider].
func (p *Processes) Start(_ context.Context, t records.Ticket) error {
	log, err := os.OpenFile(p.logPath(t), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	argv, env := p.Argv(t), p.Env
	if p.Command != "" {
		env = append(slices.Clip(env), "MW_LAUNCH_NAME="+t.WorkerName(), "MW_LAUNCH_INDEX="+strconv.Itoa(t.Index), "MW_LAUNCH_COMMAND="+shellLine(argv))
		argv = append([]string{"/bin/sh", "-c", p.Command, "sh"}, argv...)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C must reach only the autoscaler
	if err := cmd.Start(); err != nil {
		return err
	}
	started := &process{pid: cmd.Process.Pid, exited: make(chan struct{})}
	go func() { // exits with the process
		started.err = cmd.Wait()
		close(started.exited)
	}()
	if p.started == nil {
		p.started = make(map[records.Ticket]*process)
	}
	p.started[t] = started
	return nil
}

// Jobs implements [Provider]. The processes of an earlier autoscaler are [Unknown].
func (p *Processes) Jobs(_ context.Context, tickets []records.Ticket) ([]Job, error) {
	jobs, listed := make([]Job, len(tickets)), make(map[records.Ticket]bool)
	for i, t := range tickets {
		listed[t] = true
		switch started := p.started[t]; {
		case started == nil:
		case started.isRunning():
			jobs[i].State = Running
		case started.err != nil:
			jobs[i] = Job{Failed, p.describeEnd(t, started.err.Error())}
		case p.Command == "":
			jobs[i] = Job{Finished, p.describeEnd(t, "the worker exited")}
		}
	}
	maps.DeleteFunc(p.started, func(t records.Ticket, _ *process) bool { return !listed[t] })
	return jobs, nil
}

// Cancel implements [Provider]. It sends SIGTERM to the process group.
func (p *Processes) Cancel(_ context.Context, t records.Ticket) error {
	if started := p.started[t]; started != nil && started.isRunning() {
		if err := syscall.Kill(-started.pid, syscall.SIGTERM); !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}
