package ops

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// SetOwnerLimits changes the limits that are set in l, for one owner or for [limits.DefaultOwner]. If none
// is set, it removes the stored limits, so that the owner inherits the default.
func (d Direct) SetOwnerLimits(ctx context.Context, name string, l limits.Owner) error {
	if err := task.CheckOwner(name); err != nil && name != limits.DefaultOwner {
		return InvalidError("owner: " + err.Error())
	}
	if running, waiting := l.Effective(limits.Owner{}); running < 0 || waiting < 0 {
		return InvalidError("an owner's limit must not be negative")
	}
	if err := CheckQuota(limits.Amounts(l.Quota)); err != nil {
		return err
	}
	err := d.client.SetOwnerLimits(ctx, name, l)
	if l == (limits.Owner{}) {
		return d.audit(ctx, err, "owner reset", name, "")
	}
	return d.audit(ctx, err, "owner set", name, settingsText(l))
}

// CheckQuota returns an [InvalidError] if a quota has an invalid resource or amount.
func CheckQuota(quota map[string]int64) error {
	for name, n := range quota {
		if limits.IsKeyed(name) || name == task.MilliGPUs {
			return InvalidError(fmt.Sprintf("quota: %.40q cannot have a quota: use cpus, mem, gpus or a resource without a key", name))
		}
		if err := task.CheckAmount(name, cmp.Or(n, 1)); err != nil {
			return InvalidError("quota: " + err.Error())
		}
	}
	return nil
}
