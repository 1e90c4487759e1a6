package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mwqueue/mw/internal/blob"
	"github.com/mwqueue/mw/internal/testenv"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/zkserver/reference"
)

func TestMain(m *testing.M) {
	testenv.Reset()
	os.Exit(m.Run())
}

// Only the IAM provider contacts a metadata service. This test inspects the chain without using it.
func TestMetadataServiceIsOffInTests(t *testing.T) {
	hasIAM := func() bool {
		return slices.ContainsFunc(credentialSources(), func(s credentialSource) bool {
			_, is := s.Provider.(*credentials.IAM)
			return is
		})
	}
	if hasIAM() {
		t.Error("the credential chain of tests includes the metadata service")
	}
	if t.Setenv("AWS_EC2_METADATA_DISABLED", ""); !hasIAM() {
		t.Error("the default credential chain lacks the instance role")
	}
}

// serve starts rclone's S3 server on a directory, and returns a function that kills it.
func serve(t *testing.T, dir, addr string) (kill func()) {
	cmd := exec.Command(testenv.Rclone(t), "serve", "s3", "--config", os.DevNull, "--addr", addr, "--auth-key", "test,password", dir)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	t.Cleanup(kill)
	return kill
}

func TestInteropS3(t *testing.T) {
	reference.Interop(t)
	ctx, dir := t.Context(), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	addr, err := mwtest.HoldAddress()
	check(err)
	defer addr.Release()
	check(os.MkdirAll(filepath.Join(dir, "bucket/mw/many"), 0o755))
	const many = 1001 // a listing has pages of 1,000 objects
	for i := range many {
		check(os.WriteFile(filepath.Join(dir, "bucket/mw/many", fmt.Sprint(i)), nil, 0o644))
	}
	kill := serve(t, dir, addr.String())
	open := func(location string) blob.Store {
		b, err := Open(location, "http://"+addr.String(), "")
		check(err)
		return blob.Store{Backend: b, Patience: time.Minute}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "password")
	store := open("s3://bucket/mw")

	large := bytes.Repeat([]byte("0123456789"), 3<<20)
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

	// A download continues after a crash of the server.
	r, err := store.Open(ctx, largeKey)
	check(err)
	defer r.Close()
	_, err = io.CopyN(io.Discard, r, 1000)
	check(err)
	kill()
	if _, err := (blob.Store{Backend: store.Backend}).Has(ctx, hello); !errors.Is(err, blob.ErrUnavailable) {
		t.Errorf("without a server: got %v, want ErrUnavailable", err)
	}
	serve(t, dir, addr.String())
	if rest, err := io.ReadAll(r); err != nil || !bytes.Equal(rest, large[1000:]) {
		t.Errorf("resume a download: got %d bytes and %v", len(rest), err)
	}

	// Errors of the configuration are not retried, and do not look like a missing blob.
	wantPermanent := func(what string, store blob.Store) {
		t.Helper()
		err := store.Backend.Put(ctx, blob.Marker, 0, strings.NewReader(""))
		if t.Logf("%s: %v", what, err); err == nil || errors.Is(err, blob.ErrUnavailable) || errors.Is(err, blob.ErrNotFound) {
			t.Errorf("%s: got %v, want a permanent error", what, err)
		}
	}
	_, err = store.Has(ctx, hello) // waits for the server
	check(err)
	wantPermanent("missing bucket", open("s3://missing/mw"))
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	wantPermanent("wrong key", open("s3://bucket/mw"))

	file := filepath.Join(t.TempDir(), "credentials")
	check(os.WriteFile(file, []byte("[lab]\naws_access_key_id = test\naws_secret_access_key = password\n"), 0o600))
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "lab"} {
		t.Setenv(name, value)
	}
	if has, err := open("s3://bucket/mw").Has(ctx, largeKey); !has || err != nil {
		t.Errorf("with a credentials file: has = %v, %v", has, err)
	}
}
