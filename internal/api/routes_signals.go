package api

import (
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
)

// SignalTask reaches a task's running commands.
var SignalTask = Call[SignalQuery, Count]{
	Name: "signalTask", Method: "POST", Path: "/v1/tasks/{id}/signal", Role: auth.User, Own: true, Once: true, Receipt: true,
	Summary: "Send a signal to a task's running commands, or requeue them, and count the commands",
}

// A SignalQuery is the request of [SignalTask].
type SignalQuery struct {
	TaskPath
	Body ops.SignalRequest
}

// JoinTask serves "srun --jobid". Repeating it is harmless, because an unused agent exits.
var JoinTask = Call[JoinQuery, records.StepAgent]{
	Name: "joinTask", Method: "POST", Path: "/v1/tasks/{id}/join", Role: auth.User, Own: true, Writes: true, Audience: ForCLI,
	Summary: "Start an agent that runs one step in a running Slurm job of the caller",
}

// A JoinQuery is the request of [JoinTask].
type JoinQuery struct {
	TaskPath
	Body ops.JoinRequest
}
