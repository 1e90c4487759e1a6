package servercmd

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

// tlsConfig returns the TLS settings for clients. A non-loopback address is allowed without
// --insecure if clients must present a certificate.
func (s *settings) tlsConfig(c *cli.Context) (zkserver.TLS, error) {
	t := zkserver.TLS{Unify: s.PortUnification, Listen: c.String("tls-listen")}
	if s.access != nil && !t.Unify {
		t.Listen = cmp.Or(t.Listen, s.access.clients)
	}
	if t.Listen == "" && s.SecureClientPort != 0 {
		t.Listen = joinPort(s.SecureClientAddress, s.SecureClientPort)
	}
	if t.Listen == "" && !t.Unify {
		if c.IsSet("tls-cert") || c.IsSet("tls-key") || c.IsSet("tls-ca") {
			return t, cmdline.Usagef(c, "--tls-cert, --tls-key and --tls-ca require --tls-listen")
		}
		return t, nil
	}
	t.Cert, t.Key, t.CA = s.TLS.KeyStore, c.String("tls-key"), s.TLS.TrustStore
	t.Key = cmp.Or(t.Key, t.Cert)
	if t.Cert == "" {
		return t, cmdline.Usagef(c, "--tls-listen needs --tls-cert")
	}
	t.ClientAuth = map[string]tls.ClientAuthType{
		"none": tls.NoClientCert, "want": tls.VerifyClientCertIfGiven, "need": tls.RequireAndVerifyClientCert,
	}[s.TLS.ClientAuth]
	t.MinVersion, t.MaxVersion = tlsVersionRange(s.TLS.Protocols)
	if err := restrictSuites(&t, s.TLS.CipherSuites); err != nil {
		return t, configError(fmt.Errorf("%s: ssl.ciphersuites: %w", s.from(), err))
	}
	if t.Listen == "" || t.ClientAuth == tls.RequireAndVerifyClientCert {
		return t, nil
	}
	host, _, err := net.SplitHostPort(t.Listen)
	if err != nil {
		return t, cmdline.Usagef(c, "--tls-listen: %q is not an address such as 127.0.0.1:2281", t.Listen)
	}
	if cmdline.IsLoopback(host) || s.allowExposure("TLS at "+t.Listen, true) {
		return t, nil
	}
	const hint = "require client certificates with --tls-ca, or with ssl.trustStore.location and ssl.clientAuth=need; or add --insecure"
	risk := t.Listen + " is reachable from other machines and does not require client certificates: " + danger
	return t, cmdline.RequireInsecure(c, "", risk, hint)
}

// tlsVersionRange returns the lowest and highest of the named TLS versions. Zero selects Go's
// default.
func tlsVersionRange(names []string) (low, high uint16) {
	for _, name := range names {
		v := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if low == 0 || v < low {
			low = v
		}
		high = max(high, v)
	}
	return low, high
}

// restrictSuites allows only the named cipher suites, and the TLS versions that can negotiate one of them.
// It skips the suites that only Java has.
func restrictSuites(t *zkserver.TLS, names []string) error {
	if len(names) == 0 {
		return nil
	}
	hasTLS12 := false
	for _, name := range names {
		i := slices.IndexFunc(tls.CipherSuites(), func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 {
			continue
		}
		suite := tls.CipherSuites()[i]
		t.CipherSuites = append(t.CipherSuites, suite.ID)
		hasTLS12 = hasTLS12 || slices.Contains(suite.SupportedVersions, tls.VersionTLS12)
	}
	if len(t.CipherSuites) == 0 {
		var known []string
		for _, s := range tls.CipherSuites() {
			known = append(known, s.Name)
		}
		return fmt.Errorf("%q is unknown or insecure; supported suites are %s", strings.Join(names, ","), strings.Join(known, ", "))
	}
	t.MinVersion, t.MaxVersion = cmp.Or(t.MinVersion, tls.VersionTLS12), cmp.Or(t.MaxVersion, tls.VersionTLS13)
	if !hasTLS12 {
		t.MinVersion = tls.VersionTLS13
	}
	// With TLS 1.3, Go selects this suite whatever the list has, unless a peer lacks AES instructions.
	if !slices.Contains(t.CipherSuites, tls.TLS_AES_128_GCM_SHA256) {
		t.MaxVersion = tls.VersionTLS12
	}
	if t.MinVersion > t.MaxVersion {
		return errors.New("no enabled protocol can use these suites: add TLS_AES_128_GCM_SHA256 for TLSv1.3, or a suite for TLSv1.2")
	}
	return nil
}
