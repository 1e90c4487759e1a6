//go:build !oldcommit

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/access"
)

var noOp = mw.Define[int, int]("nothing")

// startWithTokens starts mw like [startSecured], with a worker and a client of package mw.
func startWithTokens(ctx context.Context, t *trial) (queue, error) {
	client, err := startSecured(ctx, t)
	if err != nil {
		return nil, err
	}
	return &libraryClient{client: client}, t.startWorker("")
}

// startWithAccessFiles is like [startWithTokens], but the client and the worker connect directly.
func startWithAccessFiles(ctx context.Context, t *trial) (queue, error) {
	withToken, err := startSecured(ctx, t)
	if err != nil {
		return nil, err
	}
	defer withToken.Close()
	t.workerEnv = nil
	client, err := mw.Open(mw.ClientConfig{Access: t.accessFile("master")})
	if err != nil {
		return nil, err
	}
	return &libraryClient{client: client}, t.startWorker("")
}

// startSecured starts the servers and a master as "mw cluster" does: with mTLS between them, and with HTTPS for the API.
// It returns a client with a user's token. The worker processes of the trial get a worker's token.
func startSecured(ctx context.Context, t *trial) (*mw.Client, error) {
	api, err := freeAddress()
	if err != nil {
		return nil, err
	}
	t.isSecured = true
	if err := startServers(ctx, t); err != nil {
		return nil, err
	}
	file, err := access.Read(t.accessFile("master"))
	if err != nil {
		return nil, err
	}
	certFile, caFile := filepath.Join(t.dir, "api.pem"), filepath.Join(t.dir, "ca.pem")
	if err := errors.Join(writeAPICertificate(certFile, file), os.WriteFile(caFile, file.CACertificates(), 0o600)); err != nil {
		return nil, err
	}
	if err := t.startMaster("--api-listen", api, "--api-cert", certFile); err != nil {
		return nil, err
	}
	user, userErr := t.runMW(ctx, "token", "create", "application")
	worker, workerErr := t.runMW(ctx, "token", "create", "worker", "--role", "worker")
	if err := errors.Join(userErr, workerErr, t.reachable(ctx, api)); err != nil {
		return nil, err
	}
	url, roots := "https://"+api, x509.NewCertPool()
	roots.AppendCertsFromPEM(file.CACertificates())
	t.workerEnv = []string{"MW_SERVERS=", "MW_ACCESS=none", "MW_URL=" + url, "MW_TOKEN=" + worker, "MW_TLS_CA=" + caFile}
	return mw.Open(mw.ClientConfig{URL: url, Token: user, TLS: &tls.Config{RootCAs: roots}})
}

// writeAPICertificate copies the API's certificate from an access file. On loopback, a master would not use it otherwise.
func writeAPICertificate(path string, file *access.File) error {
	cert, ok := file.APICertificate()
	if !ok {
		return errors.New("the master's access file has no certificate for the API")
	}
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	for _, der := range cert.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return os.WriteFile(path, text, 0o600)
}

// dialerOf returns a function that connects to the servers with an access file.
func dialerOf(path string) (func(context.Context, string, string) (net.Conn, error), error) {
	file, err := access.Read(path)
	if err != nil {
		return nil, err
	}
	return file.Follow().Dial, nil
}

// libraryWork is like [mwWork], with the connection settings of the environment.
func libraryWork(ctx context.Context, _ string, _ func()) error {
	client, err := mw.Open(mw.ClientConfig{})
	if err != nil {
		return err
	}
	defer client.Close()
	mux := mw.NewMux()
	noOp.Handle(mux, func(context.Context, int) (int, error) { return 0, nil })
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: slots}).Run(ctx)
}

// A libraryClient is like an [mwClient], with package mw.
type libraryClient struct {
	client *mw.Client

	mu   sync.Mutex         // protects last
	last *mw.Task[int, int] // the newest task
}

func (c *libraryClient) submit(ctx context.Context, n int) (err error) {
	tasks := make([]*mw.Task[int, int], 1)
	if n == 1 {
		tasks[0], err = noOp.Submit(ctx, c.client, 0)
	} else {
		tasks, err = noOp.SubmitMany(ctx, c.client, make([]int, n))
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := tasks[n-1]; c.last == nil || t.ID() > c.last.ID() {
		c.last = t
	}
	return nil
}

func (c *libraryClient) finish(ctx context.Context) error {
	_, err := c.last.Wait(ctx)
	return err
}

func (c *libraryClient) call(ctx context.Context) error {
	t, err := noOp.Submit(ctx, c.client, 0)
	if err == nil {
		_, err = t.Wait(ctx)
	}
	return err
}

func (c *libraryClient) close() { _ = c.client.Close() }
