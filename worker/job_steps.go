package worker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// jobCommands lists the names under which the commands of a job can call mw's executable.
var jobCommands = []string{"srun", "scontrol", "sbatch", "salloc", "squeue", "sacct", "scancel", "sinfo"}

// prepareJob equips an attempt whose spec has nodes to run steps; see package step. It returns a copy
// of the attempt with the command, variables and PATH to use, and the directory of the job's files.
func (w *Worker) prepareJob(original *attempt, dir string) (a *attempt, files *scratch, err error) {
	if len(w.cfg.Guard) == 0 {
		return nil, nil, errNoGuard
	}
	a = new(*original)
	a.job.Dir, a.job.GPUs = dir, len(a.gpus.IDs)
	if a.job.Bin, err = w.linkJobCommands(); err != nil {
		return nil, nil, fmt.Errorf("link srun: %w", err)
	}
	if !a.isShare && a.job.Nodes == nil {
		host, _ := os.Hostname()
		a.job.Nodes = appendNode(nil, &task.Registration{Host: host, Name: w.cfg.Name, Slots: w.cfg.Slots}, &a.spec)
	}
	if a.spec.AttachKey != "" && !a.isShare {
		a.job.Agent = &step.AgentConfig{LauncherKey: a.spec.AttachKey, LostAfter: time.Duration(a.assigned.LostAfter), JobWait: w.jobWait(a)}
		if a.job.Agent.Command, err = w.interactiveCommand(a, dir); err != nil {
			return nil, nil, err
		}
	}
	a.spec.PathPrefix = strings.TrimSuffix(a.job.Bin+":"+a.spec.PathPrefix, ":")
	a.spec.Env = jobVariables(a)
	if a.job.Agent != nil {
		a.job.Agent.ListenIP, a.job.Agent.Ports = cmp.Or(w.directIP, "127.0.0.1"), w.cfg.Ports
		a.spec.Shell, a.spec.Argv, a.spec.Env[step.AgentVariable] = "", w.cfg.Guard, "1"
	}

	files, err = w.dir.takeScratch(a.runAs())
	if err != nil {
		return nil, nil, err
	}
	a.jobFile = filepath.Join(files.path, "job")
	if err := a.runAs().Do(func() error { return os.WriteFile(a.jobFile, a.job.Encode(), 0o600) }); err != nil {
		w.dir.returnScratch(files)
		return nil, nil, err
	}
	return a, files, nil
}

// applySubmitterLimits gives a job's command the umask and the resource limits with which the job was submitted.
func (w *Worker) applySubmitterLimits(a *attempt, req *guard.Request) {
	limits := proc.Ulimits(a.spec.Env[proc.UlimitVariable])
	if limits == "" || a.spec.Image != "" {
		return
	}
	req.Env = slices.DeleteFunc(req.Env, func(entry string) bool { return strings.HasPrefix(entry, proc.UlimitVariable+"=") })
	path, argv := limits.Wrap(req.Path, req.Argv)
	if err := a.runAs().Do(func() error { return checkExecutable(a.runAs(), path) }); err != nil {
		w.cfg.Log.Warn().Str("task", string(a.displayID())).Err(err).Msg("job keeps the worker's ulimits, because its account cannot execute mw")
		return
	}
	req.Path, req.Argv = path, argv
}

// interactiveCommand returns the command line that the agent of an interactive task runs.
func (w *Worker) interactiveCommand(a *attempt, dir string) ([]string, error) {
	switch {
	case len(a.spec.Argv) > 0:
		return a.spec.Argv, nil
	case a.spec.Image != "":
		return []string{cmp.Or(a.spec.Interpreter, "sh"), "-c", a.spec.Shell}, nil
	}
	path, argv, err := commandOf(a.runAs(), &a.spec, dedupEnv(append([]string{"PATH=" + defaultPath}, a.user.env...)), dir)
	if err != nil {
		return nil, err
	}
	return append([]string{path}, argv[1:]...), nil
}

// linkJobCommands returns a directory that has a link to mw's executable for each of jobCommands.
func (w *Worker) linkJobCommands() (dir string, err error) {
	w.linking.Lock()
	defer w.linking.Unlock()
	dir = filepath.Join(w.dir.path, "bin")
	for _, name := range jobCommands {
		link := filepath.Join(dir, name)
		if target, _ := os.Readlink(link); target != w.cfg.Guard[0] {
			_ = os.Remove(link)
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o755), os.Symlink(w.cfg.Guard[0], link)); err != nil {
				return "", err
			}
		}
	}
	return dir, nil
}

// appendNode appends a worker to a task's nodes. Scripts connect to nodes by name, so a node has its
// host's name unless an earlier node has taken that name.
func appendNode(nodes []step.Node, w *task.Registration, spec *task.Spec) []step.Node {
	host, _, _ := strings.Cut(w.Host, ".")
	n := step.Node{Worker: w.Name, CPUs: spec.Demand().Slots()}
	if spec.Exclusive {
		n.CPUs = w.Slots
	}
	for _, name := range []string{host, w.Name, fmt.Sprintf("%s-node%d", host, len(nodes))} {
		if n.Name = name; name != "" && !slices.ContainsFunc(nodes, func(other step.Node) bool { return other.Name == name }) {
			break
		}
	}
	return append(nodes, n)
}

// jobVariables returns the spec's variables, plus those that describe the nodes. They include the
// variables of Slurm from which MPI libraries read an allocation.
func jobVariables(a *attempt) map[string]string {
	env := make(map[string]string)
	if a.isShare {
		maps.Copy(env, a.spec.Env)
		return env
	}
	var names []string
	var cpus []int
	for _, n := range a.job.Nodes {
		names, cpus = append(names, n.Name), append(cpus, n.CPUs)
	}
	list, compact, count := strings.Join(names, ","), notation.CompressHosts(names), strconv.Itoa(len(names))
	env["SLURM_JOB_ID"], env["SLURM_JOBID"], env["SLURM_TASKS_PER_NODE"] = a.task.Short(), a.task.Short(), notation.CompressCounts(cpus)
	maps.Copy(env, a.spec.Env)
	maps.Copy(env, map[string]string{
		"MW_NODES": list, "SLURM_JOB_NODELIST": compact, "SLURM_NODELIST": compact, "SLURMD_NODENAME": names[0],
		"SLURM_JOB_NUM_NODES": count, "SLURM_NNODES": count,
		"SLURM_JOB_CPUS_PER_NODE": notation.CompressCounts(cpus), "SLURM_CPUS_ON_NODE": strconv.Itoa(cpus[0]),
	})
	return env
}
