// Package certstest creates CAs and certificates for tests.
// This package is part of mw's implementation, and may change in any release.
//
//	ca := certstest.NewIssuer(t, "ca")
//	server := ca.Issue(t, certstest.Server("server"))
//	cfg := &tls.Config{Certificates: []tls.Certificate{server}, ClientCAs: ca.Pool()}
//	os.WriteFile("server.pem", certstest.PEM(t, server), 0o600)
//
// Certificates are valid for 24 hours, starting an hour ago. By default they allow both client and
// server authentication.
package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"sync/atomic"
	"time"
)

// T is the part of testing.TB that this package needs. A testscript.TestScript also implements it.
type T interface {
	Fatalf(format string, args ...any)
}

// An Issuer is a certificate authority (CA).
type Issuer struct {
	Cert *x509.Certificate

	key    *ecdsa.PrivateKey
	serial atomic.Int64
}

// NewIssuer creates a self-signed CA with the given common name.
func NewIssuer(t T, name string) *Issuer {
	i := &Issuer{}
	template := x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	made := i.sign(t, template)
	i.Cert, i.key = made.Leaf, made.PrivateKey.(*ecdsa.PrivateKey)
	return i
}

// Issue creates a certificate with a new private key. The template provides the subject, addresses
// and DNS names, and optionally restricts ExtKeyUsage. Issue fills in the other fields.
func (i *Issuer) Issue(t T, template x509.Certificate) tls.Certificate {
	template.KeyUsage = x509.KeyUsageDigitalSignature
	if template.ExtKeyUsage == nil {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	return i.sign(t, template)
}

// sign creates a key and a certificate. If the issuer has no certificate yet, the result is
// self-signed.
func (i *Issuer) sign(t T, template x509.Certificate) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatalf("certstest: generate key: %v", err)
	}
	template.SerialNumber = big.NewInt(i.serial.Add(1))
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = template.NotBefore.Add(24 * time.Hour)
	parent, signer := i.Cert, i.key
	if parent == nil {
		parent, signer = &template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatalf("certstest: sign: %v", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatalf("certstest: parse certificate: %v", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// Pool returns a pool that contains only the issuer's certificate.
func (i *Issuer) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(i.Cert)
	return pool
}

// PEM returns the issuer's certificate in PEM format.
func (i *Issuer) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Cert.Raw})
}

// PEM returns a certificate followed by its private key, in PEM format.
func PEM(t T, c tls.Certificate) []byte {
	secret, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatalf("certstest: marshal key: %v", err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})...)
}

// Named returns a certificate template with the given common name.
func Named(name string) x509.Certificate {
	return x509.Certificate{Subject: pkix.Name{CommonName: name}}
}

// Server is like [Named], but the template is also valid for 127.0.0.1.
func Server(name string) x509.Certificate {
	c := Named(name)
	c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	return c
}
