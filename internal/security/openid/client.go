package openid

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/security/sso"
)

const (
	// metadataLifetime is how long the provider's metadata and keys are cached. An unknown key is fetched immediately.
	metadataLifetime = 5 * time.Minute

	// failureLifetime is how long a failed discovery is cached.
	failureLifetime = 3 * time.Second

	// maxExchanges limits the concurrent requests to the token endpoint. A failed exchange keeps its slot for
	// failurePause, which limits the rate of invented codes.
	maxExchanges = 32
	failurePause = time.Second
)

// A Client signs people in. Anybody can cause its calls, so it limits its requests to the provider. It is safe for
// concurrent use.
type Client struct {
	exchanges chan struct{} // a semaphore

	mu     sync.Mutex
	latest *discovery // nil before the first call
}

// NewClient returns a client with an empty cache.
func NewClient() *Client { return &Client{exchanges: make(chan struct{}, maxExchanges)} }

// A discovery is one fetch of the provider's metadata.
type discovery struct {
	settings sso.Settings
	done     chan struct{} // closed when the fields below are set

	provider *provider
	err      error
	expires  time.Time
}

// provider returns the cached result of the discovery for the settings. Concurrent calls share one fetch.
func (c *Client) provider(ctx context.Context, settings sso.Settings) (*provider, error) {
	c.mu.Lock()
	if c.latest == nil || c.latest.hasExpired() || !reflect.DeepEqual(c.latest.settings, settings) {
		c.latest = &discovery{settings: settings, done: make(chan struct{})}
		go c.latest.run() // ends within requestTimeout
	}
	d := c.latest
	c.mu.Unlock()
	select {
	case <-d.done:
		return d.provider, d.err
	case <-ctx.Done():
		return nil, providerError("read its metadata", ctx.Err())
	}
}

// run has no caller's context, because a caller that disconnects must not fail the other callers.
func (d *discovery) run() {
	defer close(d.done)
	d.provider, d.err = discover(context.Background(), d.settings)
	d.expires = time.Now().Add(metadataLifetime)
	if d.err != nil {
		d.expires = time.Now().Add(failureLifetime)
	}
}

func (d *discovery) hasExpired() bool {
	select {
	case <-d.done:
		return !time.Now().Before(d.expires)
	default:
		return false
	}
}

// limitExchange calls a function when a slot is free. Callers wait in order, so a flood delays a sign-in but does not
// refuse it.
func (c *Client) limitExchange(ctx context.Context, exchange func() error) error {
	select {
	case c.exchanges <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	release := func() { <-c.exchanges }
	if err := exchange(); err != nil {
		time.AfterFunc(failurePause, release)
		return err
	}
	release()
	return nil
}
