package submit

import "github.com/mwqueue/mw/internal/policy/fieldsize"

// checkSizes returns an [InvalidError] if a name, key or path in new input exceeds its limit. Retries and the runs of
// schedules skip this check, because their specs may be older than the limits.
func checkSizes[T any](input *T) error {
	if err := fieldsize.Check(input); err != nil {
		return InvalidError(err.Error())
	}
	return nil
}
