package api

import (
	"github.com/mwqueue/mw/internal/ops"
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
