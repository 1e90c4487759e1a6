package access

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// The authentication schemes with which a process proves its role to ZooKeeper.
const (
	X509   = "x509"   // a TLS client certificate
	Digest = "digest" // a password, for an Apache ZooKeeper that does not use mw's certificates
)

// A File is a parsed access file.
type File struct {
	Role     task.Role
	Name     string // the machine's name
	Servers  string // in the syntax of --servers; may be empty
	Identity string // X509 or Digest

	// Managed is true if "mw cluster" renews the file and keeps its list of servers current.
	Managed bool

	// Members holds the IDs of all current and former servers. It is set only in a server's file.
	Members []Member

	// Identities is the initial content of the /access znode for a new queue.
	Identities task.Identities

	// User holds the digest credentials, such as "worker:PASSWORD". It is empty with X509.
	User string

	// Formerly holds the digest credentials from before the last rotation. Only [Authority.Own]
	// sets this field, and its caller authenticates with both User and Formerly.
	Formerly string

	// Expires is the certificate's expiry time, or zero if there is no certificate.
	Expires time.Time

	path    string
	key     crypto.Signer
	certs   []*x509.Certificate // the machine's certificate, then any intermediates
	roots   []*x509.Certificate // trusted CA certificates
	apiCert *x509.Certificate   // see apiBlockType; may be nil
	links   []*pem.Block        // see linkBlockType

	apiSeries []*x509.Certificate // see seriesBlockType; oldest first
	apiIssuer *x509.Certificate   // see issuerBlockType; may be nil
	agentCert *x509.Certificate   // see agentBlockType; may be nil
}

// maxFileSize is far larger than any valid access file.
const maxFileSize = 1 << 20

// Read reads an access file. Errors name the file, the problem and the remedy. An expired file is
// not an error here; [File.Dial] rejects it.
func Read(path string) (*File, error) {
	text, err := readBounded(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, text)
}

func readBounded(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("access: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("access: %w", err)
	case len(text) > maxFileSize:
		return nil, fmt.Errorf("access: %s is not an access file: it is larger than a megabyte", path)
	}
	return text, nil
}

// Parse is like [Read], but takes the file's content. The name parameter is the file's path, for
// use in error messages.
func Parse(name string, text []byte) (*File, error) {
	f, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("access: %s %w", name, err)
	}
	f.path = name
	return f, nil
}

func parse(text []byte) (*File, error) {
	d, err := parseDocument("access", text)
	if err != nil {
		return nil, err
	}
	f := &File{Name: d.get("name"), Servers: d.get("servers"), Identity: d.get("identity"), Managed: d.get("managed") != ""}
	if d.get("role") == "" {
		return nil, errors.New(`has no line "role: …": ` + recopyHint)
	}
	if f.Role, err = task.ParseRole(d.get("role")); err != nil {
		return nil, fmt.Errorf("has an invalid line: %w", err)
	}
	if f.Members, err = parseMembers(d.get("members")); err != nil {
		return nil, err
	}
	if f.Identities, err = task.ParseIdentities([]byte(d.get("identities"))); err != nil {
		return nil, fmt.Errorf(`has a missing or damaged line "identities: …" (%w): %s`, err, recopyHint)
	}
	switch f.Identity {
	case Digest:
		f.User = d.get("user")
		if name, password, _ := strings.Cut(f.User, ":"); name == "" || password == "" {
			return nil, errors.New(`has no line "user: NAME:PASSWORD": ` + recopyHint)
		}
		return f, nil
	case X509:
		return f, f.loadKeys(d)
	case "":
		return nil, errors.New(`has no line "identity: …": ` + recopyHint)
	}
	return nil, fmt.Errorf("has the unknown setting %q: install a newer mw, or correct it to x509 or digest", "identity: "+f.Identity)
}

// loadKeys loads the private key and the certificates, and verifies that they match each other and
// the role.
func (f *File) loadKeys(d document) (err error) {
	if f.key, f.certs, err = keyAndCertificates(d); err != nil {
		return err
	}
	if len(f.certs) == 0 {
		return errors.New("has no certificate: " + recopyHint)
	}
	own := f.certs[0]
	f.Expires = own.NotAfter
	chain := f.certs[:1:1]
	for _, c := range f.certs[1:] {
		if c.IsCA && string(c.RawIssuer) == string(c.RawSubject) {
			f.roots = append(f.roots, c)
		} else {
			chain = append(chain, c)
		}
	}
	f.certs = chain
	f.loadAPICertificate(d)
	switch want := subjectPrefix + f.Role.String(); {
	case !matchesKey(own, f.key):
		return errors.New("has a private key that does not match its certificate: " + recopyHint)
	case !signedByAny(own, f.roots):
		return errors.New("lacks the certificate of the authority, which belongs at the end: " + recopyHint)
	case own.Subject.CommonName != want || len(own.Subject.Names) != 1:
		return fmt.Errorf(`has "role: %s", but its certificate is for %q: a role cannot be edited; create a new file with "mw access issue --role %[1]s"`, f.Role, own.Subject)
	}
	return nil
}

func signedByAny(c *x509.Certificate, roots []*x509.Certificate) bool {
	return slices.ContainsFunc(roots, func(root *x509.Certificate) bool { return c.CheckSignatureFrom(root) == nil })
}

func matchesKey(c *x509.Certificate, key crypto.Signer) bool {
	public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(key.Public())
}

// keyAndCertificates parses the first private key and all certificates in a document's PEM blocks.
func keyAndCertificates(d document) (key crypto.Signer, certs []*x509.Certificate, err error) {
	for _, block := range d.blocks {
		switch block.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, nil, fmt.Errorf("has a damaged certificate (%w): %s", err, recopyHint)
			}
			certs = append(certs, c)
		case "PRIVATE KEY":
			parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			signer, ok := parsed.(crypto.Signer)
			if err != nil || !ok {
				return nil, nil, errors.New("has a damaged key: " + recopyHint)
			}
			if key == nil {
				key = signer
			}
		}
	}
	if key == nil {
		return nil, nil, errors.New("has no private key: " + recopyHint)
	}
	return key, certs, nil
}
