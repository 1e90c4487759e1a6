package certexpiry

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestLimitingCertificate(t *testing.T) {
	cert := func(subject, issuer string, expires int64) *x509.Certificate {
		return &x509.Certificate{RawSubject: []byte(subject), RawIssuer: []byte(issuer), NotAfter: time.Unix(expires, 0), IsCA: subject != "leaf"}
	}
	leaf := cert("leaf", "ca", 5)
	for name, tt := range map[string]struct {
		certs []*x509.Certificate
		want  int64
	}{
		"the root expires first": {[]*x509.Certificate{leaf, cert("ca", "root", 9), cert("root", "root", 3)}, 3},
		"a renewed CA":           {[]*x509.Certificate{leaf, cert("ca", "ca", 1), cert("ca", "ca", 9)}, 5},
		"an unrelated CA":        {[]*x509.Certificate{leaf, cert("other", "other", 1)}, 5},
		"a bundle":               {[]*x509.Certificate{cert("old", "old", 1), cert("ca", "ca", 9)}, 9},
	} {
		if got := limiting(tt.certs).NotAfter.Unix(); got != tt.want {
			t.Errorf("%s: expiry = %d, want %d", name, got, tt.want)
		}
	}
}
