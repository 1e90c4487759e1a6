package dependency

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Release 1.6.0 and older releases store a result with a masked secret as a success. No dependent may receive it.

func errMasked(name task.ID) error {
	return MissingError(fmt.Sprintf("the result of %s was stored with %s in place of the value of a secret", name, secret.MaskReplacement))
}

// checkUnmasked returns an error if the results znodes of an array hold a masked result of a successful element.
//
// Only an element's record has the flag, so checkUnmasked looks for the records of the results that contain the
// replacement. A result without an available record passes, because asterisks are also ordinary data.
func (d Reader) checkUnmasked(ctx context.Context, a finishedArray, states []array.Letter, blocks [][]byte) error {
	if len(a.spec.Secrets) == 0 {
		return nil
	}
	cleared := slices.Repeat([]bool{true}, len(states))
	for _, data := range blocks {
		for position, result := range array.Results(data) {
			if position >= 0 && position < len(states) && states[position] == array.Done {
				cleared[position] = !bytes.Contains(result, []byte(secret.MaskReplacement))
			}
		}
	}
	var masked error
	check := func(position int, r task.Attempt) error {
		if position < 0 || position >= len(states) || cleared[position] || !array.Done.Matches(r) {
			return nil
		}
		if cleared[position] = true; r.ResultMasked {
			masked = errMasked(task.ID(fmt.Sprintf("%s.%d", a.id.Short(), a.spec.Array.Number(position))))
		}
		return masked
	}
	isOpen := func() bool { return masked == nil && slices.Contains(cleared, false) }
	// The errors of these sources only mean that records are unavailable.
	if isOpen() {
		_ = d.readRemoteRecords(ctx, a.id, check)
	}
	if isOpen() {
		_, _ = d.fetchRecords(ctx, a, check)
	}
	if isOpen() {
		_ = d.readStoredRecords(ctx, a.id, states, cleared, check)
	}
	if masked != nil {
		return masked
	}
	return ctx.Err()
}

// readRemoteRecords passes the records that the array's znode holds for remote workers to the read function.
func (d Reader) readRemoteRecords(ctx context.Context, id task.ID, read func(int, task.Attempt) error) error {
	isRecord := func(name string) bool { return strings.HasPrefix(name, records.LeaseFailurePrefix) }
	var t taskstore.Snapshot
	err := attempts.RetryTemporary(ctx, func() (err error) {
		t, err = taskstore.Load(ctx, d.Session, id, taskstore.Parts{Children: isRecord})
		return err
	})
	for name, data := range t.Children {
		if position, invalid := strconv.Atoi(strings.TrimPrefix(name, records.LeaseFailurePrefix)); err == nil && invalid == nil {
			err = read(position, task.ParseAttempt(data))
		}
	}
	return err
}
