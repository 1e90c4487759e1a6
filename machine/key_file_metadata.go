package machine

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"time"
)

// A KeyFile describes a file that contains a private key. It includes no secrets.
type KeyFile struct {
	Path    string    `json:"path"`
	Open    bool      `json:"open,omitempty"`   // the file is world-readable
	Issued  time.Time `json:"issued,omitzero"`  // start of the first certificate's validity
	Expires time.Time `json:"expires,omitzero"` // end of the first certificate's validity
}

// maxKeyFileBytes is the size above which a key file is not parsed.
const maxKeyFileBytes = 1 << 20

// KeyFileOf describes the file at path, or returns nil if it does not exist. Issued and Expires are
// zero if the caller cannot read the file.
func KeyFileOf(path string) *KeyFile {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	k := &KeyFile{Path: path, Open: info.Mode().Perm()&0o004 != 0}
	if !info.Mode().IsRegular() || info.Size() > maxKeyFileBytes {
		return k
	}
	rest, _ := os.ReadFile(path)
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return k
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			k.Issued, k.Expires = cert.NotBefore, cert.NotAfter
		}
		return k
	}
}
