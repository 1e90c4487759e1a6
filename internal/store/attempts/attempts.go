// Package attempts holds the rules for starting and finishing an attempt that native and remote workers share.
package attempts

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"reflect"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ParseSpec parses an assigned task's spec. The error explains why a worker with the given
// capabilities cannot run the task.
func ParseSpec(data []byte, isUnit bool, knows []string) (task.Spec, error) {
	spec, err := taskstore.ParseSpec(data)
	if unknown := spec.Unknown(knows); len(unknown) > 0 {
		return spec, errors.New(task.UnknownText("this worker", unknown))
	}
	if err == nil {
		rest := spec
		rest.Payload = nil // The parser has validated it.
		err = rest.Validate()
	}
	if err == nil && (spec.Control != "" || spec.Workflow != nil || spec.AwaitsItems() || spec.AwaitsCondition() || spec.AwaitsDelay()) {
		err = errors.New("worker: a control task can only be handled by the master")
	}
	if err == nil && isUnit != (spec.Array != nil) {
		err = errors.New("worker: invalid assignment: arrays must be assigned as element ranges, and other tasks must not")
	}
	return spec, err
}

// TreeID returns an ID for a cluster's znode tree. The ID is derived from the creation zxid and
// time of /tasks, which is created once per tree.
func TreeID(tasks coordinator.Stat) string {
	return fmt.Sprintf("%x-%x", tasks.Czxid, tasks.Ctime.UnixMilli())
}

// keyNamespace is the namespace of the name-based UUIDs that IdempotencyKey returns. Changing it,
// or the name, would give a task two keys during a rolling upgrade.
var keyNamespace = uuid.MustParse("6f1c0b52-93d4-4c7e-a8b1-5d2e7c40f9a3")

// IdempotencyKey returns the UUID that all attempts of a task or array element share.
func IdempotencyKey(tree string, id task.ID, key string) string {
	// The result equals that of uuid.NewSHA1, which allocates a hash and the name for every task.
	name := append(make([]byte, 0, 128), keyNamespace[:]...)
	name = append(append(name, tree...), '/')
	name = append(append(name, id...), '/')
	sum := sha1.Sum(append(name, key...))
	sum[6], sum[8] = sum[6]&0x0f|5<<4, sum[8]&0x3f|0x80 // the version and the variant
	return uuid.UUID(sum[:16]).String()
}

// DescribeBrokenError returns the error text of an attempt whose Go handler has returned an error with a method that
// panics. The usual cause is a typed nil pointer.
func DescribeBrokenError(err error, panicValue any) string {
	if culprit := findNilPointer(err); culprit != nil {
		return fmt.Sprintf("the handler returned a non-nil error that holds a nil %T; to report success, return a literal nil", culprit)
	}
	return fmt.Sprintf("the handler returned an error of type %T whose methods panic: %v", err, panicValue)
}

// findNilPointer returns the first typed nil pointer in err's tree, or nil if there is none.
func findNilPointer(err error) error {
	defer func() { _ = recover() }() // Unwrap may also panic.
	if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
		return err
	}
	switch err := err.(type) {
	case interface{ Unwrap() error }:
		return findNilPointer(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range err.Unwrap() {
			if found := findNilPointer(inner); found != nil {
				return found
			}
		}
	}
	return nil
}
