package machine

import (
	"os"
	"path/filepath"
	"time"

	"github.com/mwqueue/mw/internal/sys/certexpiry"
)

// A KeyFile describes a file that contains a private key. It includes no secrets.
type KeyFile struct {
	Path    string    `json:"path"`             // the file's location
	Open    bool      `json:"open,omitempty"`   // the file is world-readable
	Issued  time.Time `json:"issued,omitzero"`  // start of the validity of the chain's certificate that expires first
	Expires time.Time `json:"expires,omitzero"` // end of that validity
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
	if cert := certexpiry.ReadChain(path); cert != nil {
		k.Issued, k.Expires = cert.NotBefore, cert.NotAfter
	}
	return k
}
