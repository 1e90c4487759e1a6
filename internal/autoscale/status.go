package autoscale

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A Status is the data of a pool's znode, which "mw doctor" reads. An autoscaler clears the data when
// it stops in an orderly way.
//
//mw:record Autoscaler pool: The data of /groups/.autoscale/<pool>, for `mw doctor`. An autoscaler clears it when it stops.
type Status struct {
	Pool   string `json:"-"`
	Active bool   `json:"-"` // an autoscaler holds the pool's lock

	Worker      *task.Registration `json:"worker"`                // the registration that a new worker would have
	WorkingTime task.Duration      `json:"working_time,omitzero"` // the time from a worker's registration to its deadline; 0 means unlimited
	Max         int                `json:"max"`                   // the most workers of the pool
	Error       string             `json:"error,omitempty"`       // the last error
}

// Template returns the registration of a worker that joins at the given time. s.Worker must not be nil.
func (s Status) Template(now time.Time) task.Registration {
	return (&Config{Worker: *s.Worker, WorkingTime: time.Duration(s.WorkingTime)}).template(now)
}

// failureMemory is how long a failed start is reported if no other start follows it.
const failureMemory = time.Hour

// publishStatus writes the pool's status if it differs from the published data, and returns the data
// that ZooKeeper has. After an error, the next round tries again.
func (a *Autoscaler) publishStatus(ctx context.Context, lock *coordinator.Lock, published []byte) []byte {
	if a.policy.backoff == 0 || time.Since(a.failedAt) > failureMemory {
		a.failure = ""
	}
	data, _ := json.Marshal(Status{ // cannot fail for this type
		Worker: &a.cfg.Worker, WorkingTime: task.Duration(a.cfg.WorkingTime), Max: a.cfg.Max,
		Error: fmt.Sprintf("%.1000s", cmp.Or(a.failure, a.problem)),
	})
	if !bytes.Equal(data, published) && a.writeStatus(ctx, lock, data) != nil {
		return nil
	}
	return data
}

func (a *Autoscaler) writeStatus(ctx context.Context, lock *coordinator.Lock, data []byte) error {
	_, err := lock.Multi(ctx, coordinator.SetOp(records.TicketPoolPath(a.cfg.Pool), data, coordinator.AnyVersion))
	return err
}

// ReadPools returns the pools whose autoscaler is running or has died, sorted by name.
func ReadPools(ctx context.Context, s *coordinator.Session) (pools []Status, err error) {
	names, _, err := s.Children(ctx, records.TicketRoot)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, nil
	}
	slices.Sort(names)
	for _, name := range names {
		// The lock comes first, because an autoscaler clears its status before it releases the lock.
		lock, _, lockErr := s.Exists(ctx, records.TicketLockPath(name))
		data, _, err := s.Get(ctx, records.TicketPoolPath(name))
		if err = cmp.Or(lockErr, err); err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		status := Status{Pool: name, Active: lock.NumChildren > 0}
		if json.Unmarshal(data, &status) == nil || status.Active {
			pools = append(pools, status)
		}
	}
	return pools, err
}
