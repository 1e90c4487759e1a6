package operators

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/rs/zerolog"
)

// controlName is the name of the control socket in the data directory. Local programs of the same
// user reach the running server through it. It needs no authentication, because anyone who can
// write to the directory already controls the server.
const controlName = "CONTROL"

// MaxControlConns is the maximum number of concurrent connections to the control socket.
const MaxControlConns = 16

// ServeControl serves h on the control socket in dir until ctx is done. It returns an error if the
// socket cannot be created or fails.
func ServeControl(ctx context.Context, dir string, h http.Handler, noisy zerolog.Logger) error {
	l, err := listenControl(dir)
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: readTimeout,
		IdleTimeout:       30 * time.Second,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ErrorLog:          httpErrors(noisy),
	}
	defer os.Remove(filepath.Join(dir, controlName))
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(limitConns(l, MaxControlConns)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ControlClient returns an HTTP client that sends every request to the control socket in dir,
// whatever the URL's host.
func ControlClient(dir string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		path, done, err := controlPath(dir)
		if err != nil {
			return nil, err
		}
		defer done()
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// listenControl creates the control socket. An existing socket is stale and is replaced, because
// the caller holds the directory lock. The socket is created in a private directory, restricted to
// its owner and then renamed into place, so other users never have a chance to connect.
func listenControl(dir string) (net.Listener, error) {
	temp := filepath.Join(dir, controlName+".new")
	if err := os.RemoveAll(temp); err != nil {
		return nil, err
	}
	if err := os.Mkdir(temp, 0o700); err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)
	path, done, err := controlPath(temp)
	if err != nil {
		return nil, err
	}
	defer done()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the socket is renamed below
	err = os.Chmod(filepath.Join(temp, controlName), 0o600)
	if err == nil {
		err = os.Rename(filepath.Join(temp, controlName), filepath.Join(dir, controlName))
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// controlPath returns a path to the control socket in dir. On Linux, the path fits into a socket
// address even if dir is long. The path is valid until the returned done function is called.
func controlPath(dir string) (path string, done func() error, err error) {
	path = filepath.Join(dir, controlName)
	if len(path) < 100 || runtime.GOOS != "linux" {
		return path, func() error { return nil }, nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return "", nil, err
	}
	return filepath.Join("/proc/self/fd", strconv.Itoa(int(d.Fd())), controlName), d.Close, nil
}
