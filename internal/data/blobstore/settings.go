// Package blobstore connects a cluster to its blob store, which holds the inputs and artifacts of
// tasks. docs/internals/znodes.md specifies the znodes and the keys.
//
//	c := blobstore.NewClient(sessions.Session, servers)
//	r, err := c.Store(time.Minute).Open(ctx, key)
//
// Every process has a [Client]. It accesses the store directly if it can, and otherwise through a
// master. Every master runs a [Service], which serves the store and collects garbage.
//
// # Garbage collection
//
// An artifact's key names its task, and the task exists before the artifact is uploaded. An
// artifact is therefore garbage if its task was missing after the artifact was listed.
//
// An input is live while a spec, a schedule or a pin refers to it. A client creates a pin, waits for
// the sweep that is in progress, and only then checks whether a blob exists. A sweep announces
// itself, and only then reads the pins. Either the sweep sees the pin, or the client sees the
// deletion and uploads the blob again.
//
// Both rules assume that the cluster's data is current. A restored or copied cluster loses its
// [claim] to the store, and deletes nothing. The [ledger] delays the deletion of blobs that the
// cluster has never referred to.
package blobstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/zkretry"
)

// The znodes of the blob store.
const (
	Path          = "/blobstore"
	uploadKeyPath = Path + "/upload-key"
	uploadedPath  = Path + "/uploaded"
	serversPath   = Path + "/servers"
	pinsPath      = Path + "/pins"
	collectorPath = Path + "/collector"
	sweepPath     = Path + "/sweep"
	storesPath    = Path + "/stores"
	adoptPath     = Path + "/adopt"
)

// Capability is the capability of masters and workers to use a blob store.
const Capability = "inputs"

// DefaultBudget is the budget of a new store, in bytes.
const DefaultBudget = 100 << 30

// A Location identifies a directory or an S3 bucket.
type Location struct {
	URL      string `json:"url,omitempty"`      // an absolute path, or s3://bucket/prefix
	Endpoint string `json:"endpoint,omitempty"` // the URL of an S3 server; default: Amazon's
	Region   string `json:"region,omitempty"`   // the bucket's region
}

func (l Location) isS3() bool { return strings.HasPrefix(l.URL, "s3://") }

// Check returns an error if the location is malformed.
func (l Location) Check() error {
	if len(l.URL)+len(l.Endpoint)+len(l.Region) > 1024 {
		return errors.New("the location of the store is longer than 1,024 bytes")
	}
	if !l.isS3() {
		switch {
		case !path.IsAbs(l.URL):
			return fmt.Errorf("%q is neither an absolute path nor s3://bucket/prefix", l.URL)
		case l.Endpoint != "" || l.Region != "":
			return errors.New("an endpoint and a region apply only to an S3 store")
		}
		return nil
	}
	if name := strings.TrimSuffix(strings.TrimPrefix(l.URL, "s3://"), "/"); path.Clean("/"+name) != "/"+name || name == "" || strings.ContainsAny(name, "?#@:") {
		return fmt.Errorf("%q is not of the form s3://bucket/prefix", l.URL)
	}
	if l.Endpoint == "" {
		return nil
	}
	u, err := url.Parse(l.Endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Scheme+"://"+u.Host != strings.TrimSuffix(l.Endpoint, "/") {
		return errors.New("the S3 endpoint must be http://HOST:PORT or https://HOST, without a path or credentials")
	}
	return nil
}

// Settings is the data of [Path].
//
//mw:record Blob store settings: The data of /blobstore. Without `url`, the cluster has no store.
type Settings struct {
	Location        // zero if the cluster has no store
	ID       string `json:"id"`                // the cluster's subdirectory of the location
	Budget   int64  `json:"budget,omitempty"`  // in bytes; 0 means no limit
	Default  bool   `json:"default,omitempty"` // a master has chosen the location
	Usage

	// Counted is the value that the counter of uploaded bytes had before the usage was measured. The current usage
	// is the measured size plus the counter's increase since then.
	Counted int64 `json:"counted,omitempty"`

	// A client sets Requested. The active master moves it to Location, or explains in Refused why
	// it cannot use that location.
	Requested    Location `json:"requested,omitzero"`
	RequestedNew bool     `json:"requested_new,omitempty"` // asks for an empty store
	Refused      string   `json:"refused,omitempty"`       // why the master cannot use the requested location

	// Collect is a number that a client increments to request a garbage collection.
	Collect int `json:"collect,omitempty"`

	// Collected is the value of Collect for which the collector last finished.
	Collected int `json:"collected,omitempty"`
}

// Usage is the result of the latest garbage collection.
type Usage struct {
	Bytes    int64     `json:"bytes"`             // the store's size after the last garbage collection
	Blobs    int64     `json:"blobs"`             // the number of blobs after the last collection
	Freed    int64     `json:"freed"`             // the bytes that the last collection deleted
	Measured time.Time `json:"measured,omitzero"` // when the last collection ran
	Error    string    `json:"error,omitempty"`   // why the last collection failed

	Unknown   int64  `json:"unknown,omitempty"`   // the bytes of unknown tasks' blobs, which are kept for a grace period
	Suspended string `json:"suspended,omitempty"` // why the cluster may not delete blobs, and the remedy
}

// ErrNoStore reports that the cluster has no blob store.
var ErrNoStore = errors.New(`the cluster has no blob store; the first "mw master" creates one, and an administrator can set one with "mw store set DIR"`)

// loadSettings reads the settings, which are zero if the cluster has never had a store.
func loadSettings(ctx context.Context, s *coordinator.Session) (Settings, error) {
	data, _, err := s.Get(ctx, Path)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return parseSettings(data), err
}

// parseSettings returns the zero Settings for data that mw did not write.
func parseSettings(data []byte) (s Settings) {
	if json.Unmarshal(data, &s) != nil || !blob.ValidPath(s.ID) {
		return Settings{}
	}
	return s
}

// root returns the location of the cluster's objects.
func (s Settings) root() Location {
	l := s.Location
	l.URL = strings.TrimSuffix(l.URL, "/") + "/" + s.ID
	return l
}

// OpenS3 opens an S3 back end. It is nil in programs that do not link package s3.
var OpenS3 func(location, endpoint, region string) (blob.Backend, error)

// probeTimeout limits the first request to a back end.
const probeTimeout = 10 * time.Second

// openBackend opens the store at root without the help of a master. If create is true, it first
// creates the store, which also proves that the location is writable.
func openBackend(ctx context.Context, root Location, create bool) (blob.Backend, error) {
	switch {
	case !root.isS3() && create:
		return blob.CreateDir(root.URL)
	case !root.isS3():
		return blob.OpenDir(root.URL)
	case OpenS3 == nil:
		return nil, errors.New("this program has no S3 support")
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	b, err := OpenS3(root.URL, root.Endpoint, root.Region)
	if err == nil && create {
		err = b.Put(ctx, blob.Marker, 0, strings.NewReader(""))
	}
	if err == nil {
		_, err = b.Size(ctx, blob.Marker)
	}
	if errors.Is(err, blob.ErrNotFound) { // callers must not mistake this error for a missing blob
		err = missingMarker(root)
	}
	return b, err
}

// update changes the settings atomically, unless the change function returns false. The function
// may be called several times.
func update(ctx context.Context, s *coordinator.Session, change func(*Settings) bool) (settings Settings, err error) {
	err = zkretry.InSession(s, coordinator.ErrBadVersion).Do(ctx, func(s *coordinator.Session) error {
		data, stat, err := s.Get(ctx, Path)
		if settings = parseSettings(data); err != nil {
			return err
		}
		if settings.ID == "" {
			return fmt.Errorf("the znode %s belongs to another application", Path)
		}
		if before := encode(settings); change(&settings) {
			_, err = s.Set(ctx, Path, reencode(data, before, settings), stat.Version)
		}
		return err
	})
	return settings, err
}

func encode(record any) []byte {
	data, _ := json.Marshal(record) // cannot fail for this package's records
	return data
}
