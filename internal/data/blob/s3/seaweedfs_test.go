package s3

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
)

const identities = `{"identities": [
	{"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "password"}], "actions": ["Admin"]},
	{"name": "test", "credentials": [{"accessKey": "test", "secretKey": "password"}], "actions": ["Read", "List", "Write"]},
	{"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "password"}], "actions": ["Read", "List"]}
]}`

// startSeaweedFS starts a server on loopback with a bucket named "bucket", and returns its URL.
func startSeaweedFS(t *testing.T) (endpoint string) {
	cmd := exec.Command(testenv.SeaweedFS(t), strings.Fields(`server -dir . -ip 127.0.0.1 -master.telemetry=false
		-master.peers none -master.volumeSizeLimitMB 256 -volume.max 30 -volume.minFreeSpace 100MiB
		-filer.localSocket filer.sock -s3 -s3.config s3.json -s3.port.iceberg 0 -s3.localSocket s3.sock`)...)
	freePort := func() string {
		addr, err := clustertest.HoldAddress()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(addr.Release)
		_, port, _ := net.SplitHostPort(addr.String())
		return port
	}
	for _, part := range []string{"master", "volume", "filer", "s3"} {
		port, grpc := freePort(), freePort()
		cmd.Args, endpoint = append(cmd.Args, "-"+part+".port", port, "-"+part+".port.grpc", grpc), "http://127.0.0.1:"+port
		t.Cleanup(func() { os.Remove("/tmp/seaweedfs-" + part + "-grpc-" + grpc + ".sock") }) // no flag sets this path
	}
	var log bytes.Buffer
	cmd.Dir, cmd.Stderr = t.TempDir(), &log
	cmd.Env = []string{"HOME=" + cmd.Dir, "TMPDIR=" + cmd.Dir, "AWS_EC2_METADATA_DISABLED=true"}
	if err := os.WriteFile(filepath.Join(cmd.Dir, "s3.json"), []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, _ = cmd.Process.Kill(), cmd.Wait(); t.Failed() {
			t.Logf("the end of SeaweedFS's log:\n%s", log.Bytes()[max(0, log.Len()-3000):])
		}
	})

	t.Setenv("AWS_ACCESS_KEY_ID", "admin")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "password")
	b, err := Open("s3://bucket/mw", endpoint, "")
	if err == nil {
		err = blob.Store{Patience: 2 * time.Minute}.Do(t.Context(), func(ctx context.Context) error {
			return b.(*bucket).send(ctx, func(c *minio.Core) error { return c.MakeBucket(ctx, "bucket", minio.MakeBucketOptions{}) })
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return endpoint
}

// startFaultyProxy returns the URL of a proxy that flips a bit in the first upload of each object or
// part, and breaks off every download from the start of a large object.
func startFaultyProxy(t *testing.T, endpoint string) string {
	target, _ := url.Parse(endpoint)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		const limit = 1 << 20
		if r.Request.Method == http.MethodGet && r.StatusCode == http.StatusOK && r.ContentLength > limit {
			r.Body = struct {
				io.Reader
				io.Closer
			}{io.MultiReader(io.LimitReader(r.Body, limit), iotest.ErrReader(context.Canceled)), r.Body}
		}
		return nil
	}
	var seen sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, repeated := seen.LoadOrStore(r.Method+r.RequestURI, true); !repeated && r.Method == http.MethodPut {
			if data, _ := io.ReadAll(r.Body); len(data) > 0 {
				data[len(data)/2] ^= 1
				r.Body = io.NopCloser(bytes.NewReader(data))
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
