package enroll

import (
	"context"

	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/task"
)

// A Reserve is the memory that each host keeps from its tasks, unless its worker has its own --reserve-mem.
// The zero value means no reserve.
type Reserve struct {
	Auto  bool  `json:"auto,omitempty"` // each host derives the amount from its memory and its role
	Bytes int64 `json:"bytes,omitempty"`
}

// These amounts make up an automatic reserve.
const (
	systemReserve = 512 << 20 // for the operating system, the agent and the worker
	serverReserve = 512 << 20 // for the server and the master
	kernelShare   = 50        // the kernel's own structures grow with the memory, so 2% of it is added
)

// On returns the reserve in bytes for a host with the given role and memory. An automatic reserve is at most
// half of the memory. A host that is too small for a fixed reserve uses the automatic one, because it could not start.
func (r Reserve) On(role Role, memory int64) int64 {
	if !r.Auto && r.Bytes < memory {
		return r.Bytes
	}
	bytes := systemReserve + memory/kernelShare
	if role == Server {
		bytes += serverReserve
	}
	return min(bytes, memory/2)
}

func (r Reserve) String() string {
	if r.Auto {
		return "auto"
	}
	return task.SizeText(r.Bytes)
}

// SetReserve replaces the cluster's reserve, and reports whether that has changed it.
func (r *Registry) SetReserve(ctx context.Context, reserve Reserve) (isChanged bool, err error) {
	err = r.update(ctx, func(v edit) error {
		if v.Reserve == reserve {
			return nil
		}
		v.Reserve, isChanged = reserve, true
		return v.commit(ctx, audit.Entry{Action: "cluster reserve-mem", Target: reserve.String()}, v.save())
	})
	return isChanged, err
}
