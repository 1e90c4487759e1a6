package server

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
)

// s3Buckets holds, by name, the function that opens the bucket of a test.
var s3Buckets sync.Map

func init() {
	blobstore.OpenS3 = func(location, _, _ string) (blob.Backend, error) {
		name, _, _ := strings.Cut(strings.TrimPrefix(location, "s3://"), "/")
		open, ok := s3Buckets.Load(name)
		if !ok {
			return nil, fmt.Errorf("no test has the bucket %s", name)
		}
		return open.(func(string) (blob.Backend, error))(location)
	}
}

// newS3Fixture returns a cluster with its own S3 store. Only the master has the access key "master".
func newS3Fixture(t *testing.T) (*fixture, *s3test.Server) {
	bucket, name := s3test.New(), strings.ToLower(t.Name())
	var key atomic.Value
	key.Store("master")
	s3Buckets.Store(name, func(location string) (blob.Backend, error) {
		value := credentials.Value{AccessKeyID: key.Load().(string), SecretAccessKey: "secret"}
		return s3.New(s3.Config{
			Location: location, Endpoint: "http://localhost", Transport: bucket, Credentials: &credentials.Static{Value: value},
		})
	})
	f := newFixture(t)
	admin := f.client("admin")
	must(admin.ConfigureStore(t.Context(), blobstore.Change{Location: &blobstore.Location{URL: "s3://" + name}}))
	f.await("the first probe", func() bool { return must(admin.StoreHealth(t.Context())).State == blobstore.StateOK })
	key.Store("other")
	return f, bucket
}

func TestLongReadOnlyCredentialsGoThroughMaster(t *testing.T) {
	t.Parallel()
	f, bucket := newS3Fixture(t)
	var denied atomic.Int32
	bucket.Inject(func(r s3test.Request) s3test.Fault {
		if r.Method != "PUT" || r.AccessKey == "master" {
			return s3test.None
		}
		denied.Add(1)
		return s3test.Denied
	})
	alice, ctx := f.client("alice"), t.Context()
	for _, text := range []string{"first", "second"} {
		must(0, alice.PutInput(ctx, blob.Sum([]byte(text)), blob.Bytes([]byte(text))))
		r := must(alice.Wait(ctx, must(alice.Submit(ctx, task.Spec{Shell: "seq 1000"}))))
		a := r.Last.Artifacts
		if keys := strings.Join(bucket.Keys(), " "); a.Stdout == "" || !strings.Contains(keys, blobstore.ArtifactKey(a, a.Stdout)) {
			t.Errorf("the store lacks the output %+v: %s", a, keys)
		}
	}
	if denied.Load() != 2 {
		t.Errorf("%d uploads were denied, want one of the API and one of the worker", denied.Load())
	}
}

func TestLongRangeRequestReadsOnlyItsRangeFromS3(t *testing.T) {
	t.Parallel()
	f, bucket := newS3Fixture(t)
	id := f.run("alice", `{"run":"seq 100000 | tee numbers"}`)
	var requested atomic.Value
	bucket.Inject(func(r s3test.Request) s3test.Fault {
		if r.Method == "GET" && blob.RefOf(r.Key).Size() > 100_000 {
			requested.Store(r.Range)
		}
		return s3test.None
	})
	for _, route := range []string{"output", "files/numbers"} {
		line := fmt.Sprintf("GET /v1/tasks/%s/%s", id, route)
		whole := f.send("alice", line, "").text
		for _, first := range []int{0, 300_000, len(whole) - 1000} {
			span := fmt.Sprintf("bytes=%d-%d", first, first+999)
			got := f.send("alice", line, "", "Range", span)
			if got.StatusCode != 206 || got.text != whole[first:][:1000] || requested.Load() != span {
				t.Errorf("%s, %s: got %s with %.20q after a request for %q", route, span, got.Status, got.text, requested.Load())
			}
		}
	}
}
