package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/worker"
)

var noOp = mw.Define[string, int]("nothing")

// startWithTokens starts mw like [startSecured], with workers and clients of package mw that are spread over the masters.
func startWithTokens(ctx context.Context, t *trial) (*queue, error) {
	user, err := startSecured(ctx, t)
	if err != nil {
		return nil, err
	}
	return t.startMWWorkers(ctx, strings.Split(user.URL, ","), t.libraryDialer(user))
}

// startWithAccessFiles is like [startWithTokens], but the clients and the worker connect directly.
func startWithAccessFiles(ctx context.Context, t *trial) (*queue, error) {
	if _, err := startSecured(ctx, t); err != nil {
		return nil, err
	}
	t.workerEnv = nil
	noURL := []string{""}
	return t.startMWWorkers(ctx, noURL, t.libraryDialer(mw.ClientConfig{Access: t.accessFile("master")}))
}

// startSecured starts the servers and a master per server as "mw cluster" does: with mTLS between them, and with HTTPS
// for the API. It returns a user's settings, with the URLs of all masters. The trial's workers get a worker's token.
func startSecured(ctx context.Context, t *trial) (mw.ClientConfig, error) {
	t.isSecured = true
	if err := startServers(ctx, t); err != nil {
		return mw.ClientConfig{}, err
	}
	file, err := access.Read(t.accessFile("master"))
	if err != nil {
		return mw.ClientConfig{}, err
	}
	certFile, caFile := filepath.Join(t.dir, "api.pem"), filepath.Join(t.dir, "ca.pem")
	if err := errors.Join(writeAPICertificate(certFile, file), os.WriteFile(caFile, file.CACertificates(), 0o600)); err != nil {
		return mw.ClientConfig{}, err
	}
	urls, err := startAPIs(ctx, t, certFile)
	if err != nil {
		return mw.ClientConfig{}, err
	}
	userToken, userErr := t.runMW(ctx, "token", "create", "application")
	workerToken, workerErr := t.runMW(ctx, "token", "create", "worker", "--role", "worker")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(file.CACertificates())
	t.workerEnv = []string{"MW_SERVERS=", "MW_ACCESS=none", "MW_URL=" + urls, "MW_TOKEN=" + workerToken, "MW_TLS_CA=" + caFile}
	return mw.ClientConfig{URL: urls, Token: userToken, TLS: &tls.Config{RootCAs: roots}}, errors.Join(userErr, workerErr)
}

// startAPIs starts a master with an API per server, and returns the comma-separated URLs.
func startAPIs(ctx context.Context, t *trial, certFile string) (string, error) {
	var urls []string
	for i := range t.nodes() {
		api, err := freeAddress()
		if err != nil {
			return "", err
		}
		if err := t.startMaster(ctx, i, "--api-listen", api, "--api-cert", certFile); err != nil {
			return "", err
		}
		if err := t.reachable(ctx, api); err != nil {
			return "", err
		}
		urls = append(urls, "https://"+api)
	}
	return strings.Join(urls, ","), nil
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

// libraryWork is like [mwWork], with package mw. The environment has the other connection settings.
func libraryWork(ctx context.Context, url string, count func(stage)) error {
	dir, err := workerDir()
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{URL: url})
	if err != nil {
		return err
	}
	defer client.Close()
	mux := mw.NewMux()
	noOp.Handle(mux, func(context.Context, string) (int, error) {
		count(handled)
		return 0, nil
	})
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: slots, Worker: worker.Config{Dir: dir}}).Run(ctx)
}

// A libraryClient is like an [mwClient], with package mw.
type libraryClient struct {
	client *mw.Client
	newest *mw.Task[string, int] // nil once the client has its result
}

// libraryDialer returns a function that connects a [libraryClient]. The node replaces cfg.URL.
func (t *trial) libraryDialer(cfg mw.ClientConfig) dialFunc {
	open := shareIfAsked(t.cfg, func(url string) (*mw.Client, error) {
		cfg.URL = url
		return mw.Open(cfg)
	})
	return func(_ context.Context, url string) (client, error) {
		c, err := open(url)
		return &libraryClient{client: c}, err
	}
}

func (c *libraryClient) submit(ctx context.Context, n int, spec taskSpec) (err error) {
	if n == 1 {
		c.newest, err = noOp.Submit(ctx, c.client, spec.payload, newKey(spec.key)...)
		return err
	}
	tasks, err := noOp.SubmitMany(ctx, c.client, slices.Repeat([]string{spec.payload}, n))
	if err == nil {
		c.newest = tasks[n-1]
	}
	return err
}

// newKey returns the options that give a task a random key.
func newKey(kind keyKind) []mw.Option {
	switch kind {
	case idempotencyKey:
		return []mw.Option{mw.Key(rand.Text())}
	case expiringKey:
		return []mw.Option{mw.Key(rand.Text()), mw.KeyFor(time.Hour)}
	case uniqueKey:
		return []mw.Option{mw.Unique(rand.Text())}
	case debounceKey:
		return []mw.Option{mw.Debounce(rand.Text(), time.Millisecond, 0)}
	}
	return nil
}

func (c *libraryClient) awaitNewest(ctx context.Context) error {
	t := c.newest
	if t == nil {
		return nil
	}
	c.newest = nil
	_, err := t.Wait(ctx)
	return err
}

func (c *libraryClient) close() { _ = c.client.Close() }
