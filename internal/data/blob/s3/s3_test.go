package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	os.Exit(m.Run())
}

// Only the IAM provider contacts a metadata service. The library ignores AWS_EC2_METADATA_DISABLED, so mw must
// leave that provider out.
func TestMetadataServiceIsOffInTests(t *testing.T) {
	var requests atomic.Int32
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer mock.Close()
	asksMock := func() bool {
		chain := credentialChain{sources: credentialSources()}
		for _, source := range chain.sources {
			if iam, ok := source.Provider.(*credentials.IAM); ok {
				iam.Endpoint = mock.URL
			}
		}
		if _, err := chain.Retrieve(); err != nil {
			t.Fatal(err)
		}
		return requests.Swap(0) > 0
	}
	if asksMock() {
		t.Error("the credential chain of tests asks for the instance role")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "")
	if !asksMock() {
		t.Error("the default credential chain does not ask for the instance role")
	}
}

func TestInteropS3(t *testing.T) {
	reference.Interop(t)
	ctx, endpoint := t.Context(), startFaultyProxy(t, startSeaweedFS(t))
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func(location string) blob.Store {
		b, err := Open(location, endpoint, "")
		check(err)
		return blob.Store{Backend: b, Patience: time.Minute}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "password")
	store := open("s3://bucket/mw")
	const many = 1001 // a listing has pages of 1,000 objects
	var uploads errgroup.Group
	uploads.SetLimit(8)
	for i := range many {
		uploads.Go(func() error {
			return store.Do(ctx, func(ctx context.Context) error {
				return store.Backend.Put(ctx, fmt.Sprint("many/", i), 0, strings.NewReader(""))
			})
		})
	}
	check(uploads.Wait())

	large := bytes.Repeat([]byte("0123456789a"), maxSinglePut/10)
	for _, data := range [][]byte{nil, []byte("hello"), large} {
		key := blob.Key("tasks/1", blob.Sum(data))
		if _, err := store.Open(ctx, key); !errors.Is(err, blob.ErrNotFound) {
			t.Errorf("open a missing blob: got %v, want ErrNotFound", err)
		}
		check(store.Put(ctx, key, blob.Bytes(data)))
		if got, err := store.ReadAll(ctx, key, 1<<30); err != nil || !bytes.Equal(got, data) {
			t.Errorf("read %d bytes: got %d bytes and %v", len(data), len(got), err)
		}
	}
	hello, largeKey := blob.Key("tasks/1", blob.Sum([]byte("hello"))), blob.Key("tasks/1", blob.Sum(large))

	// The garbage collector deletes all that a listing yields, so "tasks/1" must not match "tasks/10".
	check(store.Put(ctx, blob.Key("tasks/10", blob.Sum(nil)), blob.Bytes(nil)))
	check(open("s3://bucket/mw2").Put(ctx, hello, blob.Bytes([]byte("hello"))))
	for path, want := range map[string]int{"tasks/1": 3, "tasks/2": 0, "many": many, "": many + 4} {
		got := 0
		if err := store.Backend.List(ctx, path, func(blob.Object) { got++ }); err != nil || got != want {
			t.Errorf("list %q: got %d objects and %v, want %d", path, got, err, want)
		}
	}
	cancelled, cancel := context.WithCancel(ctx)
	if err := store.Backend.List(cancelled, "many", func(blob.Object) { cancel() }); err == nil {
		t.Error("a cancelled listing succeeded")
	}
	cancel()

	check(store.Backend.Delete(ctx, hello))
	check(store.Backend.Delete(ctx, hello))
	if err := store.Put(ctx, hello, blob.Bytes([]byte("jello"))); !errors.Is(err, blob.ErrMismatch) {
		t.Errorf("upload wrong content: got %v, want ErrMismatch", err)
	}
	if has, err := store.Has(ctx, hello); has || err != nil {
		t.Errorf("after a delete and a refused upload: has = %v, %v", has, err)
	}

	// A failed upload leaves neither parts nor damage to the existing object.
	if err := store.Backend.Put(ctx, largeKey, int64(len(large)), bytes.NewReader(large[1:])); err == nil {
		t.Error("a truncated upload succeeded")
	}
	left, err := store.Backend.(*bucket).client.Load().ListMultipartUploads(ctx, "bucket", "", "", "", "", 10)
	if err != nil || len(left.Uploads) > 0 {
		t.Errorf("unfinished uploads: %v, %v", left.Uploads, err)
	}
	r, err := store.OpenRange(ctx, largeKey, minPartSize-50, 100)
	check(err)
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, large[minPartSize-50:][:100]) {
		t.Errorf("read a range across two parts: got %q and %v", got, err)
	}

	if _, err := open("s3://missing/mw").Backend.Get(ctx, hello, 0); !errors.Is(err, blob.ErrStoreMissing) {
		t.Errorf("missing bucket: got %v, want ErrStoreMissing", err)
	}
	for key, want := range map[string]string{"reader": "AccessDenied", "unknown": "InvalidAccessKeyId"} {
		t.Setenv("AWS_ACCESS_KEY_ID", key)
		err := open("s3://bucket/mw").Put(ctx, hello, blob.Bytes([]byte("hello")))
		if !errors.Is(err, blob.ErrDenied) || !strings.Contains(err.Error(), want) {
			t.Errorf("upload as %s: got %v, want %s", key, err, want)
		}
	}

	file := filepath.Join(t.TempDir(), "credentials")
	check(os.WriteFile(file, []byte("[lab]\naws_access_key_id = test\naws_secret_access_key = password\n"), 0o600))
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "lab"} {
		t.Setenv(name, value)
	}
	if has, err := open("s3://bucket/mw").Has(ctx, largeKey); !has || err != nil {
		t.Errorf("with a credentials file: has = %v, %v", has, err)
	}

	t.Run("journal", func(t *testing.T) { testJournal(t, endpoint) })
}
