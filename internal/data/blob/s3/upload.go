package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
)

const (
	maxSinglePut  = 16 << 20 // a larger object is uploaded in parts
	minPartSize   = 5 << 20  // S3's minimum
	maxParts      = 10_000   // S3's limit
	maxPartSize   = 5<<40/maxParts + 1
	partsInFlight = 2 // per upload

	// maxBuffered limits the memory of concurrent uploads. Chunks up to smallChunk are exempt, so that
	// they never wait for slow senders.
	maxBuffered = 256 << 20
	smallChunk  = 256 << 10

	partPatience = time.Minute // how long a part is retried before the whole upload fails
	abortTimeout = 5 * time.Second
)

// A chunk is the body of one request. It is buffered, because its checksums precede it as headers:
// not every server accepts trailers or signed chunks. Some servers verify only one of the checksums.
type chunk struct {
	data        []byte
	md5, sha256 string
	release     func()
}

func (b *bucket) readChunk(ctx context.Context, r io.Reader, size int64) (*chunk, error) {
	c := &chunk{release: func() {}}
	if weight := min(size, maxBuffered); size > smallChunk {
		if err := b.buffers.Acquire(ctx, weight); err != nil {
			return nil, err
		}
		c.release = func() { b.buffers.Release(weight) }
	}
	c.data = make([]byte, size)
	if _, err := io.ReadFull(r, c.data); err != nil {
		c.release()
		return nil, &blob.SourceError{Err: err}
	}
	md5Sum, sha256Sum := md5.Sum(c.data), sha256.Sum256(c.data)
	c.md5, c.sha256 = base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(sha256Sum[:])
	return c, nil
}

func (c *chunk) reader(ctx context.Context) io.Reader {
	return &blob.CountingReader{Context: ctx, Reader: bytes.NewReader(c.data), Count: func(int) { blob.Progress(ctx) }}
}

func (b *bucket) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	if size > maxSinglePut {
		return b.putMultipart(ctx, b.prefix+key, size, r)
	}
	body, err := b.readChunk(ctx, r, size)
	if err != nil {
		return err
	}
	defer body.release()
	return b.send(ctx, func(c *minio.Core) error {
		options := minio.PutObjectOptions{DisableContentSha256: true} // disables signed chunks, not the header
		_, err := c.PutObject(ctx, b.name, b.prefix+key, body.reader(ctx), size, body.md5, body.sha256, options)
		return err
	})
}

// A multipartUpload is an upload that the server has started.
type multipartUpload struct {
	*bucket
	object, id string
}

func (b *bucket) putMultipart(ctx context.Context, object string, size int64, r io.Reader) error {
	u := multipartUpload{bucket: b, object: object}
	err := b.send(ctx, func(c *minio.Core) (err error) {
		u.id, err = c.NewMultipartUpload(ctx, b.name, object, minio.PutObjectOptions{})
		return err
	})
	if err != nil {
		return err
	}
	parts, err := u.putParts(ctx, size, r)
	if err == nil {
		err = u.retry(ctx, func(c *minio.Core) error {
			_, err := c.CompleteMultipartUpload(ctx, b.name, object, u.id, parts, minio.PutObjectOptions{})
			return err
		})
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = b.client.Load().AbortMultipartUpload(ctx, b.name, object, u.id) // a lifecycle rule removes what remains
	}
	return err
}

func (u multipartUpload) putParts(ctx context.Context, size int64, r io.Reader) ([]minio.CompletePart, error) {
	partSize := max(minPartSize, (size-1)/maxParts+1)
	if partSize > maxPartSize {
		return nil, errors.New("the blob is larger than 5 TiB, which is the limit for an S3 store")
	}
	parts := make([]minio.CompletePart, (size-1)/partSize+1)
	g, ctx := errgroup.WithContext(ctx)
	inFlight := make(chan struct{}, partsInFlight) // includes the part that is being read
	for i := range parts {
		inFlight <- struct{}{}
		body, err := u.readChunk(ctx, r, min(partSize, size-int64(i)*partSize))
		if err != nil {
			return nil, cmp.Or(g.Wait(), err)
		}
		g.Go(func() error {
			defer func() { <-inFlight }()
			defer body.release()
			options := minio.PutObjectPartOptions{Md5Base64: body.md5, Sha256Hex: body.sha256, DisableContentSha256: true}
			return u.retry(ctx, func(c *minio.Core) error {
				part, err := c.PutObjectPart(ctx, u.name, u.object, u.id, i+1, body.reader(ctx), int64(len(body.data)), options)
				parts[i] = minio.CompletePart{PartNumber: i + 1, ETag: part.ETag}
				return err
			})
		})
	}
	return parts, g.Wait()
}

// retry repeats one request of the upload after temporary errors, unless the server has lost the
// upload or one of its parts. Only a new upload helps in that case.
func (u multipartUpload) retry(ctx context.Context, request func(*minio.Core) error) error {
	var lost error
	err := blob.Store{Patience: partPatience}.Retry(ctx, func() error {
		blob.Progress(ctx)
		err := u.send(ctx, request)
		if r, _ := errors.AsType[minio.ErrorResponse](err); r.Code == "NoSuchUpload" || r.Code == "InvalidPart" {
			lost = err
			return nil
		}
		return err
	})
	return cmp.Or(lost, err)
}
