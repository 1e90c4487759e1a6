package certs

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

// checkInterval is the minimum time between checks for changed files. Checks are triggered by
// connections, not by a background goroutine.
const checkInterval = time.Second

// Files names the PEM files for one side of a TLS connection.
type Files struct {
	// Cert contains the certificate chain, leaf first, and Key contains the private key. They may
	// be the same file.
	Cert, Key string

	// CA contains the CAs that are trusted to sign the peer's certificate. It may be empty.
	CA string
}

// A Reloader holds a TLS configuration and reloads it when the certificate files change. If the new
// files are invalid, the previous certificates stay in use. It is safe for concurrent use.
type Reloader struct {
	files Files
	base  *tls.Config
	log   zerolog.Logger

	mu       sync.Mutex // protects the fields below
	config   *tls.Config
	versions [3]fileVersion // versions of Cert, Key and CA at the last load attempt
	checked  time.Time
}

// A fileVersion identifies a version of a file by its modification time and size.
type fileVersion struct {
	modified time.Time
	size     int64
}

func versionOf(name string) fileVersion {
	info, err := os.Stat(name)
	if err != nil {
		return fileVersion{}
	}
	return fileVersion{info.ModTime(), info.Size()}
}

// Open loads the files and returns a Reloader. The base parameter provides the remaining TLS
// settings, and must not be modified afterwards.
func Open(files Files, base *tls.Config, log zerolog.Logger) (*Reloader, error) {
	r := &Reloader{files: files, base: base, log: log, checked: time.Now()}
	r.versions = r.statFiles()
	var err error
	r.config, err = r.load()
	return r, err
}

func (r *Reloader) statFiles() [3]fileVersion {
	return [3]fileVersion{versionOf(r.files.Cert), versionOf(r.files.Key), versionOf(r.files.CA)}
}

// Server returns a server configuration that uses the current certificates for each handshake.
func (r *Reloader) Server() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return r.Current(time.Now()), nil }}
}

// Current returns the TLS configuration that was loaded from the files. A changed file may take up
// to a second to take effect. The ClientCAs field holds the certificates from Files.CA. The result
// is shared, so clone it before modifying it.
func (r *Reloader) Current(now time.Time) *tls.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.checked) < checkInterval {
		return r.config
	}
	r.checked = now
	versions := r.statFiles()
	if versions == r.versions {
		return r.config
	}
	r.versions = versions
	config, err := r.load()
	if err != nil {
		r.log.Warn().Err(err).Msg("changed certificates are invalid; keeping the previous certificates")
		return r.config
	}
	r.config = config
	r.log.Info().Str("path", r.files.Cert).Msg("changed certificates in use")
	return r.config
}

// load builds a TLS configuration from the files.
func (r *Reloader) load() (*tls.Config, error) {
	pair, err := ReadKeyPair(r.files.Cert, r.files.Key)
	if err != nil {
		return nil, err
	}
	config := r.base.Clone()
	config.Certificates = []tls.Certificate{pair}
	if r.files.CA != "" {
		if config.ClientCAs, err = ReadCAs(r.files.CA); err != nil {
			return nil, err
		}
	}
	return config, nil
}

// CheckClient verifies a connected client's certificate again, against the given CAs and at the
// given time. It returns nil for a client whose certificate was not verified during the handshake.
func CheckClient(client tls.ConnectionState, cas *x509.CertPool, now time.Time) error {
	if len(client.VerifiedChains) == 0 {
		return nil
	}
	options := x509.VerifyOptions{
		Roots: cas, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, c := range client.PeerCertificates[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := client.PeerCertificates[0].Verify(options)
	return err
}
