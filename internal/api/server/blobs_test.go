package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A hash gives a user no access to another user's blob, even if the worker has cached it.
func TestInputsArePrivate(t *testing.T) {
	t.Parallel()
	f, ctx := newFixture(t), t.Context()
	alice, bob := f.client("alice"), f.client("bob")
	blobOf := func(data []byte) blobstore.InputBlob {
		return blobstore.InputBlob{Ref: blob.Sum(data), Source: blob.Bytes(data)}
	}
	secret := blobOf([]byte(canary))
	manifest := blobOf(blob.Manifest{{Path: "file", Blob: secret.Ref, Perm: 0o644}}.Encode())
	upload := func(q ops.Queue, files ...blobstore.InputBlob) task.Spec {
		set := blobstore.InputSet{Root: manifest, IsManifest: true, Files: files}
		uploader := ops.NewUploader(q)
		defer uploader.Close()
		namespace := must(uploader.Upload(ctx, set, ops.UploadProgress{Expect: func(int, int64) {}, Sent: func(int) {}}))
		return task.Spec{Shell: "cat file | tee copy", Inputs: &task.Inputs{Namespace: namespace, Files: string(manifest.Ref)}}
	}
	own := upload(alice, secret)
	done := must(alice.Wait(ctx, must(alice.Submit(ctx, own))))
	var copied bytes.Buffer
	must(0, alice.ReadFiles(ctx, done, func(_ submit.File, r io.Reader) error { return second(io.Copy(&copied, r)) }))
	if string(done.Last.Stdout) != canary || copied.String() != canary {
		t.Fatalf("alice's task: %+v with the file %q", done, &copied)
	}

	for name, spec := range map[string]task.Spec{
		"namespace":  own,
		"step":       {Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: own}}}},
		"dependency": {Shell: "cat copy", After: []task.After{{Task: done.ID}}, Inputs: &task.Inputs{Inherit: true}},
	} {
		if _, err := bob.Submit(ctx, spec); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if missing := must(bob.MissingInputs(ctx, []blob.Ref{secret.Ref})); len(missing) != 1 {
		t.Error("the response to bob reveals that alice's blob exists")
	}
	f.expect(422, "hash_mismatch", "bob", "PUT /v1/inputs/blobs/"+string(secret.Ref), "guess!", "Content-Type", api.MediaBytes)
	if r := must(bob.Wait(ctx, must(bob.Submit(ctx, upload(bob))))); r.Status != task.StatusFailed || !strings.Contains(r.Last.Error, "not found") {
		t.Errorf("bob's manifest names alice's blob: %+v", r)
	}
}

func second[T any](_ T, err error) error { return err }

func TestLargePayloadAndResult(t *testing.T) {
	t.Parallel()
	alice, ctx := newFixture(t).client("alice"), t.Context()
	payload := must(json.Marshal(strings.Repeat("x", 600<<10)))
	r := must(alice.Wait(ctx, must(alice.Submit(ctx, task.Spec{Handler: "echo", Payload: payload}))))
	if got, err := alice.ResultValue(ctx, r.ID); err != nil || !bytes.Equal(got, payload) {
		t.Errorf("got %d bytes, %v: %+v", len(got), err, r)
	}
}
