package ops

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/security/caller"
)

// ErrOtherOwner reports that a schedule was not stored, because its name belongs to another owner.
var ErrOtherOwner = errors.New("it belongs to another owner")

type anyOwnerKey struct{}

// WithAnyOwner returns a context in which a direct client can replace and reschedule the schedules of other owners.
// The context gives a token no further rights.
func WithAnyOwner(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyOwnerKey{}, true)
}

// CheckScheduleOwner returns [ErrOtherOwner] unless a client that acts as the given owner may overwrite a schedule of
// the stored owner. The stored owner is "" if the schedule is new or has no owner.
func CheckScheduleOwner(ctx context.Context, stored, owner string) error {
	id := caller.From(ctx)
	isAdminToken := id.Verified && !id.Restricted
	if stored == "" || stored == owner || isAdminToken || ctx.Value(anyOwnerKey{}) != nil {
		return nil
	}
	return fmt.Errorf("%w, %s", ErrOtherOwner, stored)
}
