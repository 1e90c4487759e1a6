package blobstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const inputsDir = "inputs"

// ClientPatience is how long a client retries while the store is unavailable.
const ClientPatience = 30 * time.Second

const (
	// PinLifetime is how long a pin protects an input.
	PinLifetime = time.Hour

	// PinRenewal is the interval at which a long upload or submit renews its pins.
	PinRenewal = PinLifetime / 6
)

// maxPins bounds the memory that pins take on the servers.
const maxPins = 200_000

var errTooManyPins = fmt.Errorf("%d different inputs were submitted in the last hour, which is the maximum; try again later, or use a job array", maxPins)

// NamespaceOf returns the namespace for the inputs of the caller in ctx. Each user with a token has
// a separate namespace, so a hash reveals nothing about another user's data. Clients that connect
// to ZooKeeper can read all tasks, and share one namespace.
func NamespaceOf(ctx context.Context) string {
	if id := caller.From(ctx); id.Verified {
		return "user-" + shortHash([]byte(id.Name))
	}
	return "shared"
}

func shortHash(data []byte) string { return string(blob.Sum(data)[:32]) }

// InputKey returns the key of an input.
func InputKey[R ~string](namespace string, ref R) string {
	return blob.Key(inputsDir+"/"+namespace, blob.Ref(ref))
}

// ElementGroup returns the directory of the manifest [task.Inputs].ElementFiles that holds the
// files for one expanded entry of ElementPaths.
func ElementGroup(expanded string) string { return shortHash([]byte(path.Clean(expanded))) }

// A Root is an input that a spec or a pin refers to. It is the data of a pin.
type Root struct {
	Key      string `json:"key"`
	Manifest bool   `json:"manifest,omitempty"` // the blobs that it lists are live too
}

// Roots returns the blobs that in refers to. It accepts nil.
func Roots(in *task.Inputs) (roots []Root) {
	if in == nil {
		return nil
	}
	for i, ref := range []string{in.Files, in.ElementFiles, in.Stdin, in.Arguments} {
		if key := InputKey(in.Namespace, ref); blob.Ref(ref).Valid() && blob.ValidPath(key) {
			roots = append(roots, Root{key, i < 2})
		}
	}
	return roots
}

// specRoots returns the inputs of a spec, including those of the steps in a workflow's plan.
func specRoots(spec task.Spec) []Root {
	roots := Roots(spec.Inputs)
	if spec.Workflow != nil {
		for _, step := range spec.Workflow.Plan {
			roots = append(roots, specRoots(step.Spec)...)
		}
	}
	return roots
}

// Pin protects an input from garbage collection for [PinLifetime]. The input need not exist yet.
// The protection covers the blobs that a later call of [Client.Missing] reports as present, and the
// blobs that are uploaded after that call. A manifest must be uploaded before its files are checked.
func (c *Client) Pin(ctx context.Context, root Root) error {
	if _, err := c.Require(ctx); err != nil {
		return err
	}
	_, err := c.writePin(ctx, root, "", true)
	return err
}

// writePin renews the pin whose name has the given suffix. If the pin does not exist, writePin
// creates it only if create is true. It reports whether the pin exists afterward.
func (c *Client) writePin(ctx context.Context, root Root, suffix string, create bool) (exists bool, err error) {
	data := encode(root)
	pin := pinsPath + "/" + shortHash(data) + suffix
	err = c.retryWithSession(ctx, func(s *coordinator.Session) error {
		for {
			if _, err := s.Set(ctx, pin, data, coordinator.AnyVersion); !create || !errors.Is(err, coordinator.ErrNoNode) {
				return err
			}
			if stat, _, err := s.Exists(ctx, pinsPath); err != nil || stat.NumChildren >= maxPins {
				return cmp.Or(err, errTooManyPins)
			}
			if _, err := s.Create(ctx, pin, data, coordinator.Persistent); !errors.Is(err, coordinator.ErrNodeExists) {
				return err
			}
		}
	})
	if !create && errors.Is(err, coordinator.ErrNoNode) {
		return false, nil
	}
	return err == nil, err
}

// awaitSweep waits until the sweep that is in progress, if any, has ended.
func awaitSweep(ctx context.Context, s *coordinator.Session) error {
	if err := s.Sync(ctx, Path); err != nil {
		return err
	}
	first, exists, err := s.Exists(ctx, sweepPath)
	for now := first; err == nil && exists && now.Czxid == first.Czxid; {
		if err = async.Sleep(ctx, 20*time.Millisecond); err == nil {
			now, exists, err = s.Exists(ctx, sweepPath)
		}
	}
	return err
}

// Missing returns the keys of pinned inputs that the store does not have, in the given order.
func (c *Client) Missing(ctx context.Context, keys []string) (missing []string, err error) {
	err = c.retryWithSession(ctx, func(s *coordinator.Session) error { return awaitSweep(ctx, s) })
	if err != nil {
		return nil, err
	}
	has, err := async.Map(ctx, Concurrency, keys, c.Store(ClientPatience).Has)
	if err != nil || ctx.Err() != nil {
		return nil, errorOr(ctx, err)
	}
	for i, key := range keys {
		if !has[i] {
			missing = append(missing, key)
		}
	}
	return missing, nil
}

// errorOr returns the cause if ctx is done, and otherwise err.
func errorOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Arguments is the content of the blob [task.Inputs].Arguments.
type Arguments struct {
	Argv    []string        `json:"argv,omitempty"`
	Payload json.RawMessage `json:"payload,omitempty"`
}

// MaxValue limits the arguments of a task and the result of an attempt, which programs hold in memory.
const MaxValue = 64 << 20

// PutInput pins and uploads one input in the caller's namespace.
func (c *Client) PutInput(ctx context.Context, data []byte) (blob.Ref, error) {
	ref := blob.Sum(data)
	key := InputKey(NamespaceOf(ctx), ref)
	if err := c.Pin(ctx, Root{Key: key}); err != nil {
		return ref, err
	}
	missing, err := c.Missing(ctx, []string{key})
	if err != nil || len(missing) == 0 {
		return ref, err
	}
	if err := c.Admit(ctx, ref.Size()); err != nil {
		return ref, err
	}
	return ref, c.Store(ClientPatience).Put(ctx, key, blob.Bytes(data))
}
