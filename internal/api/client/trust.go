package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// TrustConfig returns the TLS configuration for two lists of PEM certificates, which may be empty. The first
// list replaces the system's CAs. The second list comes from an attempt's credential, and is trusted in addition.
func TrustConfig(ca, additional string) (*tls.Config, error) {
	if ca+additional == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if ca == "" {
		if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
	} else if !pool.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("the file contains no PEM certificate")
	}
	pool.AppendCertsFromPEM([]byte(additional))
	return &tls.Config{RootCAs: pool}, nil
}
