package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
)

// ReadKeyPair loads a certificate chain (leaf first) and its private key from PEM files. Both may
// be in the same file. If the key file has another format, the error explains how to convert it.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certs: %w", err)
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certs: %w", err)
	}
	if err := checkKeyFile(keyFile, key); err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certs: certificate %s with key %s: %w", certFile, keyFile, err)
	}
	return pair, nil
}

// ReadCAs loads trusted CA certificates from a PEM file.
func ReadCAs(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("certs: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("certs: CA %s: %s", file, describeNonPEM(text, "certificate"))
	}
	return pool, nil
}

// checkKeyFile detects encrypted and non-PEM key files, for which crypto/tls would only report a
// parse error.
func checkKeyFile(name string, text []byte) error {
	found := false
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		found = found || strings.HasSuffix(block.Type, "PRIVATE KEY")
		if strings.Contains(block.Type, "ENCRYPTED") || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return fmt.Errorf("certs: key %s has a password: remove it with openssl pkey -in %s -out NEW", name, name)
		}
	}
	if !found {
		return fmt.Errorf("certs: key %s: %s", name, describeNonPEM(text, "key"))
	}
	return nil
}

// describeNonPEM explains why a file has no PEM block of the wanted type, and how to convert it if
// the format is recognized.
func describeNonPEM(text []byte, wanted string) string {
	switch {
	case bytes.HasPrefix(text, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return "it is a Java key store, must be PEM: keytool -importkeystore -deststoretype PKCS12 and openssl pkcs12 -nodes convert it"
	case len(text) > 0 && text[0] == 0x30:
		return "it is DER or PKCS12, must be PEM: openssl pkcs12 -nodes converts it"
	}
	return "it has no " + wanted + " in PEM form"
}
