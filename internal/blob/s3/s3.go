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
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mwqueue/mw/internal/blob"
)

// A bucket is a [blob.Backend] below a prefix of an S3 bucket.
type bucket struct {
	client minio.Core
	name   string
	prefix string // ends with a slash
}

// Open returns the back end at a location such as s3://bucket/prefix. It sends no request. The
// endpoint is a URL, and defaults to Amazon's. An empty region is looked up on first use.
func Open(location, endpoint, region string) (blob.Backend, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(location, "s3://"), "/")
	server, err := url.Parse(cmp.Or(endpoint, "https://s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	client, err := minio.NewCore(server.Host, &minio.Options{
		Creds: credentials.NewChainCredentials(providers()), Secure: server.Scheme == "https", Region: region,
		MaxRetries: 1, // blob.Store retries
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", location, err)
	}
	return &bucket{*client, name, prefix + "/"}, nil
}

// providers returns the sources of credentials in the order of the AWS tools: the environment, the
// shared credentials file, and the role of the pod, container or instance.
func providers() []credentials.Provider {
	all := []credentials.Provider{&credentials.EnvAWS{}, &credentials.EnvMinio{}, &credentials.FileAWSCredentials{}}
	hasRole := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI")) != ""
	switch {
	case hasRole:
		all = append(all, &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}})
	case !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		// Outside a cloud, the metadata service does not respond at all.
		all = append(all, &credentials.IAM{Client: &http.Client{Timeout: time.Second, Transport: &http.Transport{}}})
	}
	return all
}

// classify converts the library's errors to those of package blob.
func (b *bucket) classify(err error) error {
	if err == nil {
		return nil
	}
	response, ok := errors.AsType[minio.ErrorResponse](err)
	err = fmt.Errorf("s3://%s: %w", b.name, err)
	switch status := response.StatusCode; {
	case response.Code == minio.NoSuchKey:
		return blob.ErrNotFound
	case !ok, status >= 500, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout, response.Code == "RequestTimeout":
		return blob.Unavailable(err)
	}
	return err
}

// maxSinglePut is the size of the largest object that S3 accepts in one request. A single request
// needs no buffer, and leaves no parts behind if it is interrupted.
const maxSinglePut = 5 << 30

func (b *bucket) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+key, r, size, minio.PutObjectOptions{
		DisableMultipart:     size <= maxSinglePut,
		DisableContentSha256: true, // not every server accepts signed chunks, and every download is verified
	})
	return b.classify(err)
}

func (b *bucket) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+key, options)
	return body, b.classify(err)
}

func (b *bucket) Size(ctx context.Context, key string) (int64, error) {
	info, err := b.client.StatObject(ctx, b.name, b.prefix+key, minio.StatObjectOptions{})
	return info.Size, b.classify(err)
}

func (b *bucket) List(ctx context.Context, path string, yield func(blob.Object)) error {
	if path != "" {
		path += "/"
	}
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + path, Recursive: true}) {
		if err := b.classify(o.Err); err != nil && err != blob.ErrNotFound {
			return err
		}
		if key, ok := strings.CutPrefix(o.Key, b.prefix); ok {
			yield(blob.Object{Key: key, Size: o.Size})
		}
	}
	return context.Cause(ctx) // the library ends a cancelled listing without an error
}

func (b *bucket) Delete(ctx context.Context, key string) error {
	if err := b.classify(b.client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{})); err != blob.ErrNotFound {
		return err
	}
	return nil
}
