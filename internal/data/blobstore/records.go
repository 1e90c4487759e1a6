package blobstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
)

// These objects of a store are records. Unlike a blob, a record changes, so its first line holds the
// reference of the remaining content.
const (
	tokenKey     = "mw-collector"
	challengeKey = "mw-challenge"
	ledgerKey    = "mw-ledger"
)

// briefly returns a store that retries for a short time, for requests that are repeated later anyway.
func briefly(b blob.Backend) blob.Store { return blob.Store{Backend: b, Patience: 5 * time.Second} }

// readRecord returns the content of a record, or "" if the record does not exist. The error wraps
// [blob.ErrMismatch] if the record is damaged.
func readRecord(ctx context.Context, b blob.Backend, key string) (content string, err error) {
	for range 2 { // the damage may have occurred in transit
		var data []byte
		err = briefly(b).Do(ctx, func(ctx context.Context) error {
			r, err := b.Get(ctx, key, 0)
			if err != nil {
				return err
			}
			defer r.Close()
			data, err = io.ReadAll(r)
			return err
		})
		if errors.Is(err, blob.ErrNotFound) {
			return "", nil
		}
		if err != nil {
			break
		}
		if ref, rest, _ := bytes.Cut(data, []byte("\n")); blob.Sum(rest) == blob.Ref(ref) {
			return string(rest), nil
		}
		err = blob.ErrMismatch
	}
	return "", fmt.Errorf("read %s: %w", key, err)
}

func writeRecord(ctx context.Context, b blob.Backend, key, content string) error {
	data := fmt.Appendf(nil, "%s\n%s", blob.Sum([]byte(content)), content)
	err := briefly(b).Do(ctx, func(ctx context.Context) error {
		err := b.Put(ctx, key, int64(len(data)), bytes.NewReader(data))
		isFull := errors.Is(blob.Classify(err), blob.ErrFull)
		if dir, ok := b.(*blob.Dir); ok && isFull && dir.Overwrite(key, data) == nil {
			return nil // garbage collection must work on a full disk
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

// reencode returns the JSON object old with the changes from before to after. The value before is
// the encoding of the fields that this version has parsed from old, so other fields are preserved.
func reencode(old, before []byte, after any) []byte {
	var fields, parsed map[string]json.RawMessage
	_ = json.Unmarshal(old, &fields)
	_ = json.Unmarshal(before, &parsed)
	for name := range parsed {
		delete(fields, name)
	}
	_ = json.Unmarshal(encode(after), &fields)
	return encode(fields)
}
