// Package s3 is the blob store's back end for Amazon S3 and compatible servers.
//
// Only the mw program imports this package. Other programs reach an S3 store through a master.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"golang.org/x/sync/semaphore"

	"github.com/mwqueue/mw/internal/data/blob"
)

// Config describes a back end. The zero value of a field means its default.
type Config struct {
	Location string // s3://bucket/prefix
	Endpoint string // a URL; default: Amazon's

	// Region is used until the server names another region. Default: the endpoint's region,
	// $AWS_REGION, $AWS_DEFAULT_REGION or us-east-1.
	Region string

	Transport   http.RoundTripper
	Credentials credentials.Provider // default: the sources of the AWS tools
}

// A bucket is a [blob.Backend] below a prefix of an S3 bucket.
type bucket struct {
	name   string
	prefix string // ends with a slash

	host    string
	options minio.Options // without a region
	chain   *credentialChain
	client  atomic.Pointer[regionalClient]

	buffers    *semaphore.Weighted       // the bytes that uploads hold in memory
	markerSeen atomic.Pointer[time.Time] // nil until the store is known to exist
}

// A regionalClient signs requests for one region.
type regionalClient struct {
	*minio.Core
	lister *minio.Client // retries each request
	region string
}

// Open is [New] with the default transport and credentials.
func Open(location, endpoint, region string) (blob.Backend, error) {
	return New(Config{Location: location, Endpoint: endpoint, Region: region})
}

// New returns a back end. It sends no request.
func New(cfg Config) (blob.Backend, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(cfg.Location, "s3://"), "/")
	server, err := url.Parse(cmp.Or(cfg.Endpoint, "https://s3.amazonaws.com"))
	if err = cmp.Or(err, s3utils.CheckValidBucketName(name)); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Location, err)
	}
	chain := &credentialChain{sources: credentialSources()}
	if cfg.Credentials != nil {
		chain.sources = []credentialSource{{"configuration", cfg.Credentials}}
	}
	b := &bucket{
		name: name, prefix: prefix + "/", host: server.Host, chain: chain, buffers: semaphore.NewWeighted(maxBuffered),
		options: minio.Options{
			Creds: credentials.New(chain), Secure: server.Scheme == "https", Transport: cfg.Transport,
			MaxRetries: 1, // blob.Store retries
		},
	}
	client, err := b.newClient(cmp.Or(cfg.Region, s3utils.GetRegionFromURL(*server),
		os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Location, err)
	}
	b.client.Store(client)
	return b, nil
}

func (b *bucket) newClient(region string) (*regionalClient, error) {
	options := b.options
	options.Region = region
	core, err := minio.NewCore(b.host, &options)
	if err != nil {
		return nil, err
	}
	options.MaxRetries = pageTries
	lister, err := minio.New(b.host, &options)
	return &regionalClient{core, lister, region}, err
}

// send sends a request and classifies its error. It repeats the request once if the server has
// rejected the region or an expired token.
func (b *bucket) send(ctx context.Context, request func(*minio.Core) error) error {
	client := b.client.Load()
	err := request(client.Core)
	response, _ := errors.AsType[minio.ErrorResponse](err)
	if isDenied(response) {
		b.options.Creds.Expire() // the credentials may have been rotated
	}
	if b.correctRegion(ctx, client.region, response) || response.Code == "ExpiredToken" {
		err = request(b.client.Load().Core)
	}
	return b.classify(err)
}

// correctRegion switches to the bucket's region if a request failed because it used another region.
func (b *bucket) correctRegion(ctx context.Context, used string, response minio.ErrorResponse) bool {
	if !isWrongRegion(response) && !isDenied(response) {
		return false
	}
	region := response.Region
	if region == "" && isWrongRegion(response) {
		if client, err := b.newClient(""); err == nil {
			region, _ = client.GetBucketLocation(ctx, b.name) // needs a permission that is optional
		}
	}
	if region == "" || region == used {
		return false
	}
	client, err := b.newClient(region)
	if err == nil {
		b.client.Store(client)
	}
	return err == nil
}

func (b *bucket) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	return b.GetRange(ctx, key, offset, 0)
}

func (b *bucket) GetRange(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, err error) {
	var options minio.GetObjectOptions
	if length > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	} else if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	var header http.Header
	err = b.send(ctx, func(c *minio.Core) error {
		body, _, header, err = c.GetObject(ctx, b.name, b.prefix+key, options)
		return err
	})
	if err == nil && header.Get("Content-Range") == "" { // a proxy may ignore the range
		if _, err := io.CopyN(io.Discard, body, offset); err != nil && err != io.EOF {
			_ = body.Close()
			return nil, b.classify(err)
		}
	}
	return body, b.explain(ctx, key, err, 0)
}

func (b *bucket) Size(ctx context.Context, key string) (size int64, err error) {
	err = b.send(ctx, func(c *minio.Core) error {
		info, err := c.StatObject(ctx, b.name, b.prefix+key, minio.StatObjectOptions{})
		switch minio.ToErrorResponse(err).StatusCode {
		case http.StatusBadRequest, http.StatusForbidden: // only the response to a GET has the cause
			var body io.ReadCloser
			if body, info, _, err = c.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{}); err == nil {
				_ = body.Close()
			}
		}
		size = info.Size
		return err
	})
	return size, b.explain(ctx, key, err, markerTrust)
}

// markerTrust is how long the store is assumed to exist after its marker was seen. Every upload
// starts with a query for a missing blob, which should not cost a second request.
const markerTrust = 5 * time.Second

// explain distinguishes a missing blob from a store that has disappeared, given the result of a read.
func (b *bucket) explain(ctx context.Context, key string, err error, trust time.Duration) error {
	if err == nil && key == blob.Marker {
		b.markerSeen.Store(new(time.Now()))
	}
	if err == blob.ErrNotFound && blob.RefOf(key).Valid() {
		return cmp.Or(b.checkMarker(ctx, trust), err)
	}
	return err
}

func (b *bucket) checkMarker(ctx context.Context, trust time.Duration) error {
	if seen := b.markerSeen.Load(); seen == nil || time.Since(*seen) < trust {
		return nil
	}
	_, err := b.Size(ctx, blob.Marker)
	if err == blob.ErrNotFound {
		return blob.StoreMissing(fmt.Errorf("s3://%s/%s%s does not exist", b.name, b.prefix, blob.Marker))
	}
	return err
}

// pageTries is the number of requests for one page of a listing. If every error restarted the
// listing, a large store on a busy server could never be listed.
const pageTries = 4

func (b *bucket) List(ctx context.Context, path string, yield func(blob.Object)) error {
	if path != "" {
		path += "/"
	}
	empty := true
	err := b.send(ctx, func(*minio.Core) error {
		options := minio.ListObjectsOptions{Prefix: b.prefix + path, Recursive: true}
		for o := range b.client.Load().lister.ListObjectsIter(ctx, b.name, options) {
			if o.Err != nil {
				return o.Err
			}
			if key, ok := strings.CutPrefix(o.Key, b.prefix); ok {
				empty = false
				yield(blob.Object{Key: key, Size: o.Size})
			}
		}
		return nil
	})
	if empty && (err == nil || err == blob.ErrNotFound) {
		err = b.checkMarker(ctx, markerTrust)
	}
	return cmp.Or(context.Cause(ctx), err) // the library ends a cancelled listing without an error
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	err := b.send(ctx, func(c *minio.Core) error {
		return c.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{})
	})
	if err == blob.ErrNotFound {
		return nil
	}
	return err
}
