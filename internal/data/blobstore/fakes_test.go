package blobstore

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/blobtest"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// NewMemory returns a back end that all S3 locations refer to until the test ends.
func NewMemory(t *testing.T) *blobtest.Memory {
	m := blobtest.NewMemory()
	OpenS3 = func(string, string, string) (blob.Backend, error) { return m, nil }
	t.Cleanup(func() { OpenS3 = nil })
	return m
}

// SessionTimeout is long, because heartbeats dominate the cost of hours of virtual time.
const SessionTimeout = 50 * time.Second

// NewServer starts a server in virtual time.
func NewServer(t *testing.T) *zktest.Server {
	return zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) { cfg.Tick = SessionTimeout / 2 })
}

// Must returns v, and panics after an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
