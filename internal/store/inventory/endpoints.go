package inventory

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
)

// This file lets workers find the HTTP API, so that they can pass its address to their tasks.
//
// Each master that serves the API keeps an ephemeral [Endpoint] under /endpoints. Only masters can create
// records, because tasks send their tokens to these addresses.

const (
	dir = "/endpoints"

	// refreshInterval is how long workers cache the records, and how often a master checks its certificate.
	refreshInterval = 5 * time.Second
)

// An Endpoint describes the API of one master, or of several masters whose records were merged.
//
//mw:record API endpoint: The data of /endpoints/<session>.
type Endpoint struct {
	URL     string `json:"url"`               // the address of the API; comma-separated in a merged record
	CA      string `json:"ca,omitempty"`      // PEM certificates that verify the master
	Network string `json:"network,omitempty"` // for a loopback address, identifies the machine and network namespace

	// Pin holds the PEM certificate with which a plain port on loopback also accepts TLS.
	Pin string `json:"pin,omitempty"`

	// IndependentKeys is always true. Without it, masters of 1.6.0 serialize the idempotency keys of tokens.
	IndependentKeys bool `json:"independent_keys,omitempty"`
}

// LocalNetwork returns a text that is equal for processes that share a loopback interface.
var LocalNetwork = sync.OnceValue(func() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, linkErr := os.Readlink("/proc/self/ns/net")
	if err != nil || linkErr != nil {
		host, _ := os.Hostname()
		return "host " + host
	}
	return strings.TrimSpace(string(boot)) + " " + namespace
})

// PublishEndpoint keeps the record that the describe function returns up to date. It returns when a request fails,
// the session ends or ctx is done.
func PublishEndpoint(ctx context.Context, s *coordinator.Session, describe func() Endpoint) error {
	if err := s.EnsureTree(ctx); err != nil { // In a new queue, this sets up access control.
		return err
	}
	if _, err := s.Create(ctx, dir, nil, coordinator.Persistent); err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	path := fmt.Sprintf("%s/%016x", dir, uint64(s.ID()))
	for published := []byte(nil); s.Context().Err() == nil; {
		if data, _ := json.Marshal(describe()); !bytes.Equal(data, published) { // A Record always encodes.
			_, err := s.Create(ctx, path, data, coordinator.Ephemeral)
			if errors.Is(err, coordinator.ErrNodeExists) {
				_, err = s.Set(ctx, path, data, -1)
			}
			if published = data; err != nil {
				return err
			}
		}
		if err := async.Sleep(ctx, refreshInterval); err != nil {
			return err
		}
	}
	return context.Cause(s.Context())
}

// An EndpointCache reads the records. The zero value is ready to use, and is safe for concurrent use.
type EndpointCache struct{ last atomic.Pointer[cached] }

type cached struct {
	Endpoint
	until time.Time
}

// Get merges the records of the masters that this machine can reach. The URL is empty if there is no such master.
func (c *EndpointCache) Get(ctx context.Context, s *coordinator.Session) (Endpoint, error) {
	last := c.last.Load()
	if last != nil && time.Now().Before(last.until) {
		return last.Endpoint, nil
	}
	records, err := read(ctx, s)
	if err != nil {
		return Endpoint{}, fmt.Errorf("read the addresses of the API: %w", err)
	}
	next := &cached{merge(records, LocalNetwork()), time.Now().Add(refreshInterval)}
	if len(records) == 0 { // The masters are starting or restarting.
		if next.until = time.Now().Add(refreshInterval / 50); last != nil {
			next.Endpoint = last.Endpoint
		}
	}
	c.last.Store(next)
	return next.Endpoint, nil
}

func read(ctx context.Context, s *coordinator.Session) (records []Endpoint, err error) {
	paths, _, err := s.Children(ctx, dir)
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for i, name := range paths {
		paths[i] = dir + "/" + name
	}
	for _, got := range s.GetEach(ctx, paths) {
		if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) {
			return nil, got.Err
		}
		if r := (Endpoint{}); json.Unmarshal(got.Bytes, &r) == nil && r.URL != "" {
			records = append(records, r)
		}
	}
	return records, nil
}

// merge combines the records that are valid in the given network.
func merge(records []Endpoint, network string) Endpoint {
	var urls, certificates, pins []string
	for _, r := range records {
		if r.Network == "" || r.Network == network {
			urls, certificates = append(urls, r.URL), append(certificates, r.CA)
			pins = append(pins, r.Pin)
		}
	}
	slices.Sort(urls)
	slices.Sort(certificates)
	if slices.Sort(pins); slices.Contains(pins, "") { // Clients apply the pins to every address.
		pins = nil
	}
	return Endpoint{
		URL: strings.Join(slices.Compact(urls), ","), CA: strings.Join(slices.Compact(certificates), ""), Pin: strings.Join(slices.Compact(pins), ""),
	}
}
