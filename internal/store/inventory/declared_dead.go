package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// immediately is the drain deadline of a declaration. A deadline of 0 would mean none.
const immediately = task.Duration(time.Millisecond)

// A declaration states that a worker instance runs no command. It is stored as the instance's drain request, so an
// instance that is in fact alive stops its commands as soon as it reads the declaration. An undrain withdraws it.
//
//mw:record Drain request: The data of /assign/W.
type declaration struct {
	Draining bool          `json:"draining"`  // as in any drain request
	HandBack task.Duration `json:"hand_back"` // the drain deadline, as in any drain request
	Reason   string        `json:"reason"`    // the reason, as in any drain request

	// Dead is the name of an instance that is declared dead. It applies only together with Draining and a HandBack
	// of 1 ms. It names the instance because a worker copies its drain request to its next instance.
	Dead string `json:"dead"`
}

// IsDeclaredDead reports whether the data of an instance's assignment list declares the instance dead.
func IsDeclaredDead(instance string, data []byte) bool {
	if len(data) == 0 {
		return false
	}
	var d declaration
	_ = json.Unmarshal(data, &d) // fields of the wrong type stay zero
	return d.Dead == instance && d.Draining && d.HandBack == immediately
}

// DeclareDead records that none of a worker instance's commands is running. Once the instance is not registered,
// the master recovers its tasks without waiting for their tolerances. An instance that has no znodes is ignored.
func DeclareDead(ctx context.Context, s *coordinator.Session, instance, reason string) error {
	path := task.AssignmentsPath(instance)
	return zkretry.InSession(s, coordinator.ErrBadVersion).Do(ctx, func(s *coordinator.Session) error {
		old, stat, err := s.Get(ctx, path)
		if err == nil {
			d := declaration{true, immediately, cmp.Or(task.ParseDrain(old).Reason, reason, "declared dead"), instance}
			data, _ := json.Marshal(d) // All fields can be encoded.
			_, err = s.Set(ctx, path, jsonfields.KeepUnknown[declaration](old, data), stat.Version)
		}
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		return err
	})
}
