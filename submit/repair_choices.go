package submit

import "fmt"

// These errors refuse a repair until the user has made a choice. Both wrap [ErrNotAgain].
var (
	// ErrDefinitionChanged reports that a repair would run code that the user has replaced. The request must choose
	// the current or the original definition.
	ErrDefinitionChanged = fmt.Errorf("%w", ErrNotAgain)

	// ErrCleanedWork reports that a repair would reuse work that a cleanup may have removed. The request must repeat
	// that work, or confirm the reuse.
	ErrCleanedWork = fmt.Errorf("%w", ErrNotAgain)
)
