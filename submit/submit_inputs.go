package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
)

// upload replaces the oversized fields of the specs with references to the blob store, and protects the specs'
// inputs from garbage collection. The result is nil if the specs have no inputs.
func (c *Client) upload(ctx context.Context, specs []task.Spec) (_ *blobstore.Retention, err error) {
	for i := range specs {
		if !isOversized(specs[i]) {
			continue
		}
		if specs[i], err = c.shrink(ctx, specs[i]); err != nil {
			return nil, err
		}
		if err := specs[i].Validate(); err != nil { // without a store, stdin is still too large
			return nil, err
		}
	}
	return c.blobs.Retain(ctx, specs...)
}

// maxSpecBytes leaves room for the fields that are added to a spec when it is submitted.
const maxSpecBytes = coordinator.MaxDataBytes - 1<<10

func isOversized(s task.Spec) bool { return len(s.Stdin) > task.MaxStdin || hasOversizedArguments(s) }

func hasOversizedArguments(s task.Spec) bool {
	size := len(s.Payload)
	for _, arg := range s.Argv {
		size += len(arg) + len(`"",`)
	}
	// Encoding the largest arguments would take hundreds of megabytes.
	return size > 32*maxSpecBytes || size > 32<<10 && len(s.Encode()) > maxSpecBytes
}

// shrink moves an oversized stdin, and then oversized arguments, to the blob store. Without a store,
// it returns the spec unchanged, so that the usual limits apply.
func (c *Client) shrink(ctx context.Context, s task.Spec) (task.Spec, error) {
	if !isOversized(s) {
		return s, nil
	}
	if _, err := c.blobs.Require(ctx); errors.Is(err, blobstore.ErrNoStore) {
		return s, nil
	}
	in, stdin := task.Inputs{}, s.Stdin
	if s.Inputs != nil {
		in = *s.Inputs
	}
	if len(stdin) > task.MaxStdin {
		s.Stdin = stdin[:1]
	}
	if err := s.Validate(); err != nil {
		return s, err
	}
	if len(blobstore.Roots(&in)) > 0 && in.Namespace != blobstore.NamespaceOf(ctx) {
		return s, errors.New("the spec is too large, and its inputs belong to another user")
	}
	in.Namespace, s.Inputs = blobstore.NamespaceOf(ctx), &in
	if len(stdin) > task.MaxStdin {
		ref, err := c.blobs.PutInput(ctx, stdin)
		if in.Stdin, s.Stdin = string(ref), nil; err != nil {
			return s, fmt.Errorf("upload stdin (%s): %w", blobstore.SizeText(ref.Size()), err)
		}
	}
	if !hasOversizedArguments(s) {
		return s, nil
	}
	data, _ := json.Marshal(blobstore.Arguments{Argv: s.Argv, Payload: s.Payload}) // cannot fail for a valid spec
	if len(data) > blobstore.MaxValue {
		return s, fmt.Errorf("%w: the arguments take %d bytes, but at most %d are allowed: pass them in an input file", coordinator.ErrTooLarge, len(data), blobstore.MaxValue)
	}
	ref, err := c.blobs.PutInput(ctx, data)
	if err != nil {
		return s, fmt.Errorf("upload the arguments (%s): %w", blobstore.SizeText(ref.Size()), err)
	}
	if in.Arguments, s.Payload = string(ref), nil; len(s.Argv) > 0 {
		s.Argv = []string{s.Argv[0], "…"} // for listings
	}
	return s, nil
}
