package daemoncmd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/api"
)

// pinnedCertificate returns the certificate with which a plain API proves its identity to the local login and to running
// tasks. All masters with this state directory share it, so that their clients survive a restart.
func pinnedCertificate() (*tls.Certificate, error) {
	dir := cmdline.StateDir()
	if dir == "" {
		return nil, errors.New("there is no home directory")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "local-api.pem"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX), syscall.EINTR) { // A lock matters only if two first starts coincide.
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	if cert, err := tls.X509KeyPair(text, text); err == nil {
		return &cert, nil
	}
	if text, err = newPinnedCertificate(); err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(text, 0); err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(text, text)
	if err = errors.Join(err, f.Truncate(int64(len(text)))); err != nil {
		return nil, err
	}
	return &cert, nil
}

// newPinnedCertificate returns a self-signed certificate that never expires, and its key, as PEM text.
func newPinnedCertificate() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "mw " + rand.Text()}, // OpenSSL selects among several pins by their subjects.
		DNSNames:  []string{api.PinnedName},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), err
}
