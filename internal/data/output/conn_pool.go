package output

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

const (
	// idleTimeout is how long an unused connection stays open. It is short because a worker accepts
	// only 500 connections in total.
	idleTimeout = 5 * time.Second

	// maxIdlePerWorker is the maximum number of idle connections to one worker.
	maxIdlePerWorker = 4

	// maxClients is the maximum number of workers in the pool.
	maxClients = 1000
)

// A connPool reuses TLS connections to workers, because a handshake costs more than fetching a
// short output. It is safe for concurrent use.
type connPool struct {
	mu      sync.Mutex // protects clients
	clients map[task.Direct]workerClient
}

type workerClient struct {
	addrs []string
	http  *http.Client
}

// client returns an HTTP client for the worker that published the given [task.Direct] record. The
// client connects to the first address in addrs that responds.
func (c *connPool) client(record task.Direct, addrs []string) *http.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, ok := c.clients[record]
	if ok && slices.Equal(w.addrs, addrs) {
		return w.http
	}
	if ok || len(c.clients) >= maxClients {
		c.closeLocked()
	}
	if c.clients == nil {
		c.clients = make(map[task.Direct]workerClient)
	}
	transport := direct.Transport(record, addrs...)
	transport.DisableKeepAlives, transport.IdleConnTimeout, transport.MaxIdleConnsPerHost = false, idleTimeout, maxIdlePerWorker
	w = workerClient{addrs, &http.Client{Transport: transport}}
	c.clients[record] = w
	return w.http
}

// closeLocked closes all idle connections and empties the pool.
func (c *connPool) closeLocked() {
	for _, w := range c.clients {
		w.http.CloseIdleConnections()
	}
	c.clients = nil
}

// Close closes the idle connections. The Fetcher remains usable.
func (f *Fetcher) Close() {
	f.workers.mu.Lock()
	defer f.workers.mu.Unlock()
	f.workers.closeLocked()
}
