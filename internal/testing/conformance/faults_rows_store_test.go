package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
)

func init() {
	configure := func(change blobstore.Change) action {
		return func(ctx context.Context, c *caller) error { return errorOf(c.queue.ConfigureStore(ctx, change)) }
	}
	create, input := setStore(false), []byte("input")
	pin := func(ctx context.Context, c *caller) error {
		return errorOf(c.queue.PinInput(ctx, blob.Sum(input), false))
	}
	addRows(
		row{name: "store-set", covers: []string{"Queue.ConfigureStore"}, do: create, observe: observeStore},
		row{name: "store-new", prepare: create, do: setStore(true), observe: observeStore, checkFirst: true},
		row{name: "store-budget", prepare: create, do: configure(blobstore.Change{Budget: new(int64(7 << 30))}), observe: observeStore},
		row{
			name: "store-unset", prepare: create, do: configure(blobstore.Change{Location: &blobstore.Location{}}), observe: observeStore,
			alreadyDone: []error{blobstore.ErrNoStore},
		},
		row{
			name: "store-gc", covers: []string{"Queue.CollectGarbage"}, prepare: create, observe: observeStore,
			do: func(ctx context.Context, c *caller) error { return errorOf(c.queue.CollectGarbage(ctx)) },
		},
		row{
			name: "store-adopt", covers: []string{"Queue.AdoptStore"}, prepare: inOrder(create, loseStoreClaim), observe: observeStore,
			do: func(ctx context.Context, c *caller) error { return errorOf(c.queue.AdoptStore(ctx)) },
		},
		row{
			name: "store-pin", covers: []string{"Queue.PinInput"}, prepare: create, do: pin, observe: observeStore,
			exceptions: precedesSubmit("^(direct/zk|api/http)-outage@"),
		},
		row{
			name: "store-put", covers: []string{"Queue.PutInput"}, prepare: inOrder(create, hideStoreServers), exceptions: precedesSubmit("^api/http-outage@"),
			do: inOrder(pin, func(ctx context.Context, c *caller) error {
				return c.queue.PutInput(ctx, blob.Sum(input), blob.Bytes(input))
			}),
			observe: func(ctx context.Context, c *caller) string {
				return fmt.Sprintf("%d missing", len(must(c.queue.MissingInputs(ctx, []blob.Ref{blob.Sum(input)}))))
			},
		},
	)
}

// precedesSubmit is the exception for a write that only prepares a submit. Its error stays definite, because an unknown
// outcome would suggest that the task may exist. Pins and unused blobs expire, and all submits share the environment key.
func precedesSubmit(points string) []exception {
	return []exception{{points: points, violation: "a definite error leaves the state"}}
}

func setStore(isNew bool) action {
	return func(ctx context.Context, c *caller) error {
		location := blobstore.Location{URL: filepath.Join(c.dir, "store")}
		return errorOf(c.queue.ConfigureStore(ctx, blobstore.Change{Location: &location, New: isNew}))
	}
}

// hideStoreServers keeps a client from falling back to the master, whose address must not be dialed.
func hideStoreServers(ctx context.Context, c *caller) error {
	time.Sleep(settleTime)
	const dir = blobstore.Path + "/servers"
	for _, name := range c.childrenOf(ctx, dir) {
		check(must(c.direct.Session(ctx)).Delete(ctx, dir+"/"+name, coordinator.AnyVersion))
	}
	return nil
}

// loseStoreClaim suspends garbage collection, as a restore does.
func loseStoreClaim(ctx context.Context, c *caller) error {
	path := blobstore.Path + "/stores/" + must(c.direct.CollectGarbage(ctx)).ID
	var claim map[string]json.RawMessage
	check(json.Unmarshal(c.dataOf(ctx, path), &claim))
	claim["lost"] = json.RawMessage(`"restored"`)
	must(must(c.direct.Session(ctx)).Set(ctx, path, must(json.Marshal(claim)), coordinator.AnyVersion))
	if info, err := c.direct.CollectGarbage(ctx); info.Suspended == "" {
		return fmt.Errorf("garbage collection is not suspended: %v", err)
	}
	return nil
}

func observeStore(ctx context.Context, c *caller) string {
	s := must(c.direct.BlobClient().Settings(ctx))
	if s.URL == "" {
		return "no store"
	}
	stores, pins := must(filepath.Glob(filepath.Join(s.URL, "*"))), c.childrenOf(ctx, blobstore.Path+"/pins")
	return fmt.Sprintf("%d stores, budget %d, %d pins, collected %t, suspended %t", len(stores), s.Budget, len(pins), s.Collected > 0, s.Suspended != "")
}
