package worker

import (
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

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// defaultPath is the PATH of commands if the worker's environment has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// environ returns a command's sorted environment. The spec's encrypted variables, plain variables and
// secrets override base, in this order, and these variables override all others:
//
//	MW_TASK_ID   the task ID
//	MW_ATTEMPT   the attempt number, starting at 1
//	MW_FENCE     a fencing token that increases with every assignment in the cluster
//	MW_WORKER    the worker instance
//	MW_QUEUE     the task's queue
//	MW_NAME      the task's name, if any
//	MW_USER      the task's owner, if any, so that the tasks that it submits have the same owner
//	MW_HANDLER   the handler name, for a handler program
//	MW_RESULT    the file to which the command may write its result
//	MW_AFTER     a directory with the results of the task's dependencies, if any
//	MW_REPORT    a socket for progress reports; see package progress
//	MW_INDEX     the index of an array element; see package array
//	MW_SLOT      the job slot of an array element; see elementSlots
//	MW_DEADLINE  the attempt's deadline in RFC 3339 format, if any
//
// A step also gets MW_WORKFLOW_ID and MW_STEPS, and a scheduled task gets MW_SCHEDULED_TIME.
// A hook also gets MW_ENDED_OUTPUT; see writeEndedOutput. A token user's task also gets a credential; see
// withCredential. A task with a disconnection tolerance also gets [step.ToleranceVariable].
//
// Package gpu adds the variables that list a task's GPUs.
func environ(base []string, a *attempt, dir string, deadline time.Time) []string {
	env := append(make([]string, 0, len(base)+len(a.spec.Env)+20), "PATH="+defaultPath)
	for _, entry := range base {
		name, value, ok := strings.Cut(entry, "=")
		if ok && !parent.IsCredentialVariable(name) && (!slices.Contains(secretVariables, name) || value == "none") {
			env = append(env, entry)
		}
	}
	if lookupEnv(a.exported, openMPThreads) == "" {
		env = appendThreadVariables(env, &a.spec)
	}
	env = appendStoredTrace(env, &a.spec)
	env = append(env, a.exported...)
	env = appendVariables(appendVariables(env, a.spec.Env), a.secrets)
	if a.unit != nil {
		env = append(env, exportedItemVariables(a.exported)...)
	}
	if a.trace != nil {
		env = append(env, "TRACEPARENT="+a.trace.Traceparent())
	}
	env = appendVariables(env, a.gpus.Environ())
	var until, scheduled, tolerance string
	if d := time.Duration(a.assigned.LostAfter); d > 0 {
		tolerance = d.String()
	}
	if at := a.spec.ScheduledAt; !at.IsZero() {
		scheduled = at.Format(time.RFC3339)
	}
	if !deadline.IsZero() {
		until = deadline.UTC().Format(time.RFC3339Nano)
	}
	for _, own := range [...]struct{ name, value string }{
		{"MW_AFTER=", a.afterDir},
		{"MW_DEADLINE=", until},
		{"MW_SCHEDULED_TIME=", scheduled},
		{"MW_STEPS=", a.stepsDir()},
		{"MW_WORKFLOW_ID=", string(a.spec.StepOf)},
		{"MW_ENDED_OUTPUT=", a.endedOutput},
		{"MW_HANDLER=", a.spec.Handler},
		{step.JobVariable + "=", a.jobFile},
		{step.ToleranceVariable + "=", tolerance},
		{"MW_NAME=", a.spec.Name},
		{"MW_REPORT=", a.progressSocket},
		{parent.StepVariable + "=", ""}, // A step may have exported its environment to this task.
		{"MW_USER=", a.spec.Owner},
	} {
		if own.value != "" {
			env = append(env, own.name+own.value)
		} else {
			env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, own.name) })
		}
	}
	if c := a.endedCause; c != nil {
		env = append(env, "MW_ENDED_STEP="+c.Step, "MW_ENDED_ITEM="+c.Item, "MW_ENDED_ERROR="+c.Message)
	}
	if a.unit != nil {
		env = append(env, "MW_INDEX="+strconv.Itoa(a.index()), "MW_SLOT="+strconv.Itoa(a.unit.slot))
		env = appendIfRequested(env, &a.spec, records.GNUSequenceVariable, a.index())
		env = appendIfRequested(env, &a.spec, records.GNUSlotVariable, a.unit.slot)
	}
	return a.withCredential(dedupEnv(append(env,
		"MW_ATTEMPT="+strconv.Itoa(a.ordinal()), "MW_FENCE="+strconv.FormatInt(a.fence, 10), "MW_QUEUE="+a.spec.QueueName(),
		"MW_RESULT="+a.result, "MW_TASK_ID="+string(a.task), "MW_WORKER="+a.instance, "PWD="+dir,
	)))
}

// exportedItemVariables returns the exported entries that override an element's item variables. A client exports
// such a variable only by name, so the entries are never inherited from the element that submitted the task.
func exportedItemVariables(exported []string) (entries []string) {
	for _, entry := range exported {
		if name, _, _ := strings.Cut(entry, "="); shellsyntax.MentionsItem(name) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// appendIfRequested sets a variable that the spec lists with an empty value.
func appendIfRequested(env []string, s *task.Spec, name string, number int) []string {
	if value, isListed := s.Env[name]; !isListed || value != "" {
		return env
	}
	return append(env, name+"="+strconv.Itoa(number))
}

func appendVariables(env []string, more map[string]string) []string {
	for name, value := range more {
		env = append(env, name+"="+value)
	}
	return env
}

// dedupEnv sorts env in place and keeps only the last entry for each variable.
func dedupEnv(env []string) []string {
	name := func(entry string) string { return entry[:strings.IndexByte(entry, '=')+1] }
	slices.SortStableFunc(env, func(a, b string) int { return strings.Compare(name(a), name(b)) })
	kept := env[:0]
	for i, entry := range env {
		if i+1 == len(env) || name(env[i+1]) != name(entry) {
			kept = append(kept, entry)
		}
	}
	return kept
}

// lookupEnv returns the value of a variable in env, or "" if it is not set.
func lookupEnv(env []string, name string) string {
	for _, entry := range env {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// lookPath finds an executable the way a shell does. A name that contains a slash is resolved
// relative to dir. Any other name is searched for in the directories of the path parameter. Like
// checkExecutable, lookPath must be called inside [account.Account.Do].
func lookPath(a *account.Account, name, path, dir string) (string, error) {
	if strings.Contains(name, "/") {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		return name, checkExecutable(a, name)
	}
	found := cannotStartHere(exitNotFound, fmt.Errorf("%s: command not found", name))
	for _, place := range filepath.SplitList(path) {
		if place == "" {
			place = "."
		}
		if !filepath.IsAbs(place) {
			place = filepath.Join(dir, place)
		}
		file := filepath.Join(place, name)
		err := checkExecutable(a, file)
		if err == nil {
			return file, nil
		}
		if e, ok := errors.AsType[*startError](err); ok && e.exit == exitNotExecutable {
			found = err // keep searching: a later directory may have an executable file
		}
	}
	return "", found
}

// checkExecutable returns a startError if the account cannot execute file.
func checkExecutable(a *account.Account, file string) error {
	info, err := os.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR):
		return cannotStartHere(exitNotFound, fmt.Errorf("%s: %w", file, syscall.ENOENT))
	case err != nil:
		return cannotStartHere(exitNotExecutable, err)
	case info.IsDir():
		return cannotStartHere(exitNotExecutable, fmt.Errorf("%s: %w", file, syscall.EISDIR))
	case a.Access(file, unix.X_OK) != nil:
		return cannotStartHere(exitNotExecutable, fmt.Errorf("%s: %w", file, syscall.EACCES))
	}
	return nil
}

// clusterEnv returns the variables that direct mw commands inside a task to this worker's cluster.
// Later entries override earlier entries. The variables hold no credentials.
func (c *Config) clusterEnv() []string {
	servers := strings.Join(c.Coordinator.Servers, ",") + strings.TrimSuffix(c.Coordinator.Chroot, "/")
	env := []string{"MW_SERVERS=" + servers}
	if c.Coordinator.ChecksAccount() {
		env = append(env, coordinator.ImpliedServersVariable+"="+servers)
	}
	for _, entry := range c.HookEnv {
		if strings.HasPrefix(entry, "MW_SERVERS=") || entry == "MW_ACCESS=none" {
			env = append(env, entry)
		}
	}
	return env
}

// withCurrentServers overrides MW_SERVERS in env if the servers have changed since the worker started.
func (c *Config) withCurrentServers(env []string) []string {
	if c.Coordinator.CurrentServers == nil {
		return env
	}
	servers := c.Coordinator.CurrentServers()
	if len(servers) == 0 || slices.Equal(servers, c.Coordinator.Servers) {
		return env
	}
	return append(slices.Clip(env), "MW_SERVERS="+strings.Join(servers, ",")+strings.TrimSuffix(c.Coordinator.Chroot, "/"))
}

// withServerAccounts adds the accounts that a task in a container needs to verify the default server.
func (c *Config) withServerAccounts(env []string, s *task.Spec) []string {
	if s.Image == "" || !c.Coordinator.ChecksAccount() {
		return env
	}
	var uids []string
	for _, uid := range coordinator.ServerAccounts() {
		uids = append(uids, strconv.Itoa(uid))
	}
	return append(slices.Clip(env), coordinator.ServerAccountsVariable+"="+strings.Join(uids, " "))
}

const openMPThreads = "OMP_NUM_THREADS"

// appendThreadVariables sets the thread variables to the number of CPUs that the task requested. It
// sets none if the task has its own OMP_NUM_THREADS, which the other variables would override,
// or if it is a Slurm job, because Slurm sets none.
func appendThreadVariables(env []string, s *task.Spec) []string {
	if _, own := s.Env[openMPThreads]; own || s.Needs[task.CPUs] < 1 || isSlurmJob(s) {
		return env
	}
	threads := s.Needs[task.CPUs]
	if ranks, _ := strconv.Atoi(s.Env["SLURM_NTASKS"]); s.Nodes > 0 && ranks > s.Nodes { // Several ranks share a node's CPUs.
		threads = max(1, threads/int64((ranks+s.Nodes-1)/s.Nodes))
	}
	for _, name := range step.ThreadVariables {
		env = append(env, name+"="+strconv.FormatInt(threads, 10))
	}
	return env
}

// isSlurmJob reports whether one of Slurm's commands has submitted the task, or its script is written for Slurm.
// Scripts for PBS and LSF have Slurm's variables too.
func isSlurmJob(s *task.Spec) bool {
	if s.Env[proc.UlimitVariable] != "" {
		return true
	}
	for name := range s.Env {
		if strings.HasPrefix(name, "PBS_") || strings.HasPrefix(name, "LSB_") {
			return false
		}
	}
	return s.Env["SLURM_CLUSTER_NAME"] == "mw"
}

// traceparent returns the context of the trace that a task continues, or "".
func traceparent(spec *task.Spec) string {
	if own, isSet := spec.Env["TRACEPARENT"]; isSet {
		return own
	}
	return spec.Labels[records.TraceParentLabel]
}

// appendStoredTrace passes the trace in a task's labels to its command, unless the task sets TRACEPARENT itself.
func appendStoredTrace(env []string, spec *task.Spec) []string {
	if _, isSet := spec.Env["TRACEPARENT"]; isSet || len(spec.Labels) == 0 {
		return env
	}
	for _, header := range []string{"traceparent", "tracestate", "baggage"} {
		if value := spec.Labels[records.TracePrefix+header]; value != "" {
			env = append(env, strings.ToUpper(header)+"="+value)
		}
	}
	return env
}
