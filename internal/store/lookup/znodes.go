package lookup

import (
	"errors"

	"github.com/mwqueue/mw/coordinator"
)

// UnlessMissing returns nil if err means that a znode does not exist, and err otherwise.
func UnlessMissing(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}
