package ops

import "github.com/mwqueue/mw/internal/zkretry"

// unfinishedIf turns an outage into an unknown outcome if an earlier step of the operation may have taken effect.
func unfinishedIf(hasBegun bool, err error) error {
	if hasBegun {
		return zkretry.Unfinished(err)
	}
	return err
}
