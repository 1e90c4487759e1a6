package s3_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) (*s3test.Server, blob.Store) {
	server := s3test.New()
	b, err := server.Open("s3://bucket/mw", "", "")
	check(t, err)
	return server, blob.Store{Backend: b, Patience: 10 * time.Minute}
}

func content(size int) (key string, data []byte) {
	data = bytes.Repeat([]byte("0123456789a"), size/11+1)[:size]
	return blob.Key("tasks/1", blob.Sum(data)), data
}

// failOnce injects a fault into the first of each set of equal requests.
func failOnce(server *s3test.Server, fault s3test.Fault) {
	var seen sync.Map
	server.Inject(func(r s3test.Request) s3test.Fault {
		if _, repeated := seen.LoadOrStore(fmt.Sprint(r), true); repeated {
			return s3test.None
		}
		return fault
	})
}

func TestEveryOperationSurvivesTemporaryFaults(t *testing.T) {
	for _, fault := range []s3test.Fault{s3test.SlowDown, s3test.Timeout, s3test.FlipBit, s3test.LostResponse} {
		synctest.Test(t, func(t *testing.T) {
			server, store := newStore(t)
			failOnce(server, fault)
			key, data := content(100)
			check(t, store.Put(t.Context(), key, blob.Bytes(data)))
			_, err := store.ReadAll(t.Context(), key, 100)
			check(t, err)
			check(t, store.Delete(t.Context(), key))

			got, want := 0, 3*s3test.PageSize
			for i := range want {
				server.SetObject(fmt.Sprint("bucket/mw/", i), nil)
			}
			if err := store.Walk(t.Context(), "", func(blob.Object) { got++ }); err != nil || got != want {
				t.Errorf("fault %d: listed %d objects and %v, want %d", fault, got, err, want)
			}
		})
	}
}

func throughMaster(t *testing.T, store blob.Store) blob.Store {
	master := httptest.NewServer(blob.Handler(store.Backend, func(string) bool { return true }))
	t.Cleanup(master.Close)
	return blob.Store{Backend: &blob.Remote{Transport: master.Client().Transport, URL: master.URL}}
}

func TestPermanentErrorsKeepTheirClass(t *testing.T) {
	t.Parallel()
	server, direct := newStore(t)
	key, data := content(100)
	for fault, want := range map[s3test.Fault]error{s3test.Denied: blob.ErrDenied, s3test.Full: blob.ErrFull} {
		server.Inject(func(s3test.Request) s3test.Fault { return fault })
		for _, store := range []blob.Store{direct, throughMaster(t, direct)} {
			if err := store.Put(t.Context(), key, blob.Bytes(data)); !errors.Is(err, want) || errors.Is(err, blob.ErrUnavailable) {
				t.Errorf("%T: got %v, want %v", store.Backend, err, want)
			}
		}
	}
}

func TestFailedPartDoesNotRestartUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, store := newStore(t)
		store.Patience = 0 // as on a master, which cannot read the content again
		key, data := content(16<<20 + 1)
		if err := store.Put(t.Context(), key, blob.Bytes(data[1:])); !errors.Is(err, blob.ErrMismatch) {
			t.Errorf("upload wrong content: got %v, want ErrMismatch", err)
		}
		if len(server.Keys())+server.Uploads() > 0 {
			t.Errorf("the failed upload left %q and %d uploads", server.Keys(), server.Uploads())
		}
		faults := []s3test.Fault{s3test.Timeout, s3test.SlowDown, s3test.FlipBit, s3test.LostResponse}
		server.Inject(func(r s3test.Request) (fault s3test.Fault) {
			if r.Query.Get("partNumber") == "3" && len(faults) > 0 {
				fault, faults = faults[0], faults[1:]
			}
			return fault
		})
		check(t, store.Put(t.Context(), key, blob.Bytes(data)))
		if got, _ := server.Object("bucket/mw/" + key); !bytes.Equal(got, data) || len(faults) > 0 {
			t.Errorf("stored %d of %d bytes, with %d faults left", len(got), len(data), len(faults))
		}
	})
}

func TestRegion(t *testing.T) {
	for _, c := range []struct{ variable, value, want string }{
		{"AWS_REGION", "eu-west-1", "eu-west-1"},
		{"AWS_DEFAULT_REGION", "eu-west-1", "eu-west-1"},
		{"AWS_REGION", "", "us-east-1 eu-west-1"},
		{"AWS_REGION", "ap-south-1", "ap-south-1 eu-west-1"},
	} {
		t.Run(c.variable+"="+c.value, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			server, store := newStore(t)
			server.Region = "eu-west-1"
			var regions []string
			server.Inject(func(r s3test.Request) s3test.Fault {
				regions = append(regions, r.Region)
				return s3test.None
			})
			key, data := content(1)
			check(t, store.Put(t.Context(), key, blob.Bytes(data)))
			if got := strings.Join(slices.Compact(regions), " "); got != c.want {
				t.Errorf("regions = %s, want %s", got, c.want)
			}
		})
	}
}

// A checkingBackend reports that its storage is S3, as a cluster's client does.
type checkingBackend struct {
	blob.Backend
	blob.RangeBackend
}

func (checkingBackend) ChecksObjects(context.Context) bool { return true }

func TestRangeReadsOnlyItsBytes(t *testing.T) {
	t.Parallel()
	server, direct := newStore(t)
	key, data := content(1 << 20)
	for _, store := range []blob.Store{direct, throughMaster(t, direct)} {
		read := func() ([]byte, error) {
			checking := blob.Store{Backend: checkingBackend{store.Backend, store.Backend.(blob.RangeBackend)}}
			r, err := checking.OpenRange(t.Context(), key, 5000, 100)
			if err != nil {
				return nil, err
			}
			defer r.Close()
			return io.ReadAll(r)
		}
		server.SetObject("bucket/mw/"+key, data)
		server.Inject(func(r s3test.Request) s3test.Fault {
			if r.Method == "GET" && r.Range != "bytes=5000-5099" {
				t.Errorf("%T requested the range %q", store.Backend, r.Range)
			}
			return s3test.None
		})
		if got, err := read(); err != nil || !bytes.Equal(got, data[5000:5100]) {
			t.Errorf("%T: got %q, %v", store.Backend, got, err)
		}
		server.Inject(nil)
		for _, size := range []int{10, 5050} {
			server.SetObject("bucket/mw/"+key, data[:size])
			if _, err := read(); !errors.Is(err, blob.ErrMismatch) {
				t.Errorf("%T, truncated to %d bytes: got %v, want ErrMismatch", store.Backend, size, err)
			}
		}
	}
}

func TestEmptiedBucketIsAnOutage(t *testing.T) {
	server, store := newStore(t)
	server.SetObject("bucket/mw/"+blob.Marker, nil)
	_, err := store.Backend.Size(t.Context(), blob.Marker)
	check(t, err)
	key, _ := content(1)
	for _, want := range []error{blob.ErrNotFound, blob.ErrStoreMissing} {
		if _, err := store.Backend.Get(t.Context(), key, 0); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		server.Remove("bucket/mw/" + blob.Marker)
	}
}

func TestDenialShowsErrorOfCredentialProvider(t *testing.T) {
	server := s3test.New()
	server.Inject(func(s3test.Request) s3test.Fault { return s3test.Denied })
	roles := httptest.NewServer(server)
	defer roles.Close()
	for _, c := range []struct{ variable, value, file, want string }{
		{"AWS_PROFILE", "", "", "(no credentials were found)"},
		{"AWS_PROFILE", "lab", "", `"lab" does not exist`},
		{"AWS_PROFILE", "", "[default]\ncredential_process = false now\n", "AWS profile: exit status 1"},
		{"AWS_PROFILE", "", "[default]\naws_secret_access_key hunter2\n", "delimiter not found"},
		{"AWS_ACCESS_KEY_ID", "id", "", "must both be set"},
		{"AWS_CONTAINER_CREDENTIALS_FULL_URI", roles.URL + "/role", "", "container: 403"},
	} {
		t.Run(c.want, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "credentials")
			check(t, os.WriteFile(file, []byte(c.file), 0o600))
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
			t.Setenv(c.variable, c.value)
			b, err := s3.New(s3.Config{Location: "s3://bucket/mw", Endpoint: "http://localhost", Transport: server})
			check(t, err)
			_, err = b.Size(t.Context(), blob.Marker)
			if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") {
				t.Errorf("got %v", err)
			}
		})
	}
}
