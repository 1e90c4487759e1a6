package step

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"math/big"
)

// A PrivateKey identifies a launcher or an agent.
type PrivateKey ed25519.PrivateKey

// NewKey generates a key.
func NewKey() PrivateKey {
	_, key, _ := ed25519.GenerateKey(nil) // The default source of randomness cannot fail.
	return PrivateKey(key)
}

// Public returns the public key as text.
func (k PrivateKey) Public() string {
	return keyText(ed25519.PrivateKey(k).Public().(ed25519.PublicKey))
}

func keyText(key ed25519.PublicKey) string { return base64.RawURLEncoding.EncodeToString(key) }

var errWrongKey = errors.New("the peer has another key, so it does not belong to this attempt")

// tlsConfig returns the configuration for either end of a connection with the given peer.
func (k PrivateKey) tlsConfig(peerKey string) (*tls.Config, error) {
	if len(k) != ed25519.PrivateKeySize {
		return nil, errors.New("the job has no valid key")
	}
	key, template := ed25519.PrivateKey(k), &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // VerifyConnection compares the key instead of checking a chain.
		VerifyConnection: func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) > 0 {
				if got, ok := state.PeerCertificates[0].PublicKey.(ed25519.PublicKey); ok && keyText(got) == peerKey {
					return nil
				}
			}
			return errWrongKey
		},
	}, nil
}
