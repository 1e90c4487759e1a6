package step

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// guestVariable holds the configuration of a guest agent, which runs one call of srun for a client outside the job.
const guestVariable = "MW_STEP_GUEST"

type guestConfig struct {
	AgentConfig
	TaskID string
}

// GuestEnv returns the environment that makes [RunAgent] a guest agent of the job with the given environment.
//
// NB: the agent itself has no MW_TASK_ID. Otherwise the guard could kill the job's daemons when the agent exits.
func GuestEnv(job []string, cfg AgentConfig) []string {
	data, _ := json.Marshal(guestConfig{cfg, Getenv(job, "MW_TASK_ID")}) // All fields can be encoded.
	env := slices.DeleteFunc(slices.Clone(job), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		describesJob := strings.HasPrefix(name, "SLURM") || strings.HasPrefix(name, "MW_") || slices.Contains(gpuVariables, name)
		return !describesJob || name == "MW_TASK_ID" || name == AgentVariable
	})
	return append(env, AgentVariable+"=1", guestVariable+"="+string(data))
}

// runGuest runs srun with the arguments, environment, directory and limits of the first launcher.
func runGuest(ctx context.Context, job *Job, config string) error {
	var cfg guestConfig
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		return err
	}
	_ = os.Unsetenv(guestVariable)
	job.Agent = &cfg.AgentConfig
	job.Agent.Command = []string{filepath.Join(job.Bin, "srun")}
	a, err := listen(job)
	if err != nil {
		return err
	}
	if err := a.announce(); err != nil {
		return err
	}
	_, err = a.serveOne(ctx, func(req Request) Request {
		own := append(os.Environ(), "MW_TASK_ID="+cfg.TaskID)
		req.Argv = slices.Concat(a.cfg.Command, req.Argv)
		req.Env = withNodeVariables(slices.Concat(own, req.Env), own, a.bin)
		return req
	})
	return err
}
