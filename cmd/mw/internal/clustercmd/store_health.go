package clustercmd

import (
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/urfave/cli/v2"
)

// storeJSON is the JSON output of "mw store".
type storeJSON struct {
	ops.StoreInfo
	Health blobstore.StoreHealth `json:"health"`
}

// firstProbeWait is how long "mw store" waits for the first probe of a new location.
const firstProbeWait = 2 * time.Second

// reportHealth reads the store's health, and prints its problems and pending uploads to stderr.
func reportHealth(c *cli.Context, client ops.Queue, info ops.StoreInfo) blobstore.StoreHealth {
	h, err := client.StoreHealth(c.Context)
	for until := time.Now().Add(firstProbeWait); err == nil && h.State == blobstore.StateUnknown && time.Now().Before(until); {
		if err = async.Sleep(c.Context, 25*time.Millisecond); err == nil {
			h, err = client.StoreHealth(c.Context)
		}
	}
	if err != nil {
		console.Notef("cannot read the state of the store: %v", err)
		if info.Error != "" {
			console.Notef("the last garbage collection failed: %s", info.Error)
		}
		return blobstore.StoreHealth{State: blobstore.StateUnknown}
	}
	for _, p := range h.Problems {
		console.Notef("%s", console.Sanitize(p.Text()))
		console.Notef("hint: %s", p.Remedy)
	}
	if text := h.PendingText(); text != "" {
		console.Notef("the workers have %s", text)
	}
	return h
}
