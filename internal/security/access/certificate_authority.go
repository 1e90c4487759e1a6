package access

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

// An Authority issues access files. It is a certificate authority (CA) with X509, and a password
// store with Digest. It can issue a file for any role, so keep it on one machine. It is not safe
// for concurrent use.
type Authority struct {
	Servers  string // server list to write into files, in the syntax of --servers
	Identity string // X509 or Digest

	issued  []Request
	members []Member // every server ever listed, including removed ones

	// These fields are used with X509. During a key rotation, oldRoot is the previous CA's
	// certificate, and crossSigned is a certificate for the new CA key, signed by the previous CA.
	// Outside a rotation, both are nil.
	key                  crypto.Signer
	root                 *x509.Certificate
	crossSigned, oldRoot *x509.Certificate

	links []*pem.Block // see linkBlockType

	rotating bool // the previous credentials are still accepted

	// These fields are used with Digest. oldPasswords holds the passwords from before the last
	// rotation, because the ACLs in ZooKeeper may not have been updated yet.
	passwords, oldPasswords map[task.Role]string
}

// New creates an authority with fresh credentials. The identity parameter is [X509] or [Digest].
func New(servers, identity string) (*Authority, error) {
	a := &Authority{Servers: servers, Identity: identity}
	return a, a.renew(time.Now())
}

// renew generates a new CA key and certificate, or new passwords.
func (a *Authority) renew(now time.Time) (err error) {
	if a.Identity == Digest {
		a.passwords = newPasswords()
		return nil
	}
	if a.key, err = newKey(); err != nil {
		return err
	}
	a.root, err = newRoot(a.key, now)
	return err
}

// Issued returns one request for each holder of an access file. The holders are ordered by when
// their first file was issued.
func (a *Authority) Issued() []Request { return slices.Clone(a.issued) }

// OpenAuthority reads an authority's file.
func OpenAuthority(path string) (*Authority, error) {
	text, err := readBounded(path)
	if err != nil {
		return nil, err
	}
	a, err := parseAuthority(text)
	if err != nil {
		return nil, fmt.Errorf("access: %s %w", path, err)
	}
	return a, nil
}

// ParseAuthority is like [OpenAuthority], but takes the file's content.
func ParseAuthority(text []byte) (*Authority, error) {
	a, err := parseAuthority(text)
	if err != nil {
		return nil, fmt.Errorf("access: the authority %w", err)
	}
	return a, nil
}

// Save atomically writes the authority to path, readable only by its owner. It replaces any
// existing file.
func (a *Authority) Save(path string) error {
	text, err := a.Encode()
	if err != nil {
		return err
	}
	return replaceFile(path, text)
}

// Encode returns the content of the authority's file, which includes its private key.
func (a *Authority) Encode() ([]byte, error) {
	if err := a.assignMemberIDs(); err != nil {
		return nil, err
	}
	var d document
	add := func(key, value string) { d.fields = append(d.fields, field{key, value}) }
	add("servers", a.Servers)
	add("members", formatMembers(a.members))
	add("identity", a.Identity)
	if a.rotating {
		add("rotating", "yes")
	}
	for _, role := range task.Roles() {
		if a.Identity == Digest {
			add("user", digestUser(role, a.passwords))
		}
		if len(a.oldPasswords) > 0 {
			add("formerly", digestUser(role, a.oldPasswords))
		}
	}
	for _, r := range a.issued {
		add("issued", r.String())
	}
	if a.Identity == X509 {
		secret, err := x509.MarshalPKCS8PrivateKey(a.key)
		if err != nil {
			return nil, err
		}
		d.blocks = append(d.blocks, &pem.Block{Type: "PRIVATE KEY", Bytes: secret})
		d.blocks = append(d.blocks, a.links...)
		d.addCertificates(a.root, a.crossSigned, a.oldRoot)
	}
	return d.encode("authority"), nil
}

func (d *document) addCertificates(certs ...*x509.Certificate) {
	for _, c := range certs {
		if c != nil {
			d.blocks = append(d.blocks, &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		}
	}
}

func parseAuthority(text []byte) (*Authority, error) {
	d, err := parseDocument("authority", text)
	if err != nil {
		return nil, err
	}
	a := &Authority{Servers: d.get("servers"), Identity: d.get("identity"), rotating: d.get("rotating") != ""}
	if a.members, err = parseMembers(d.get("members")); err != nil {
		return nil, err
	}
	for line := range d.all("issued") {
		r, err := parseRequest(line)
		if err != nil {
			return nil, fmt.Errorf("has a damaged line %q: %w", "issued: "+line, err)
		}
		a.issued = append(a.issued, r)
	}
	switch a.Identity {
	case Digest:
		a.passwords, a.oldPasswords = passwordsOf(d, "user"), passwordsOf(d, "formerly")
		if len(a.passwords) != len(task.Roles()) || a.rotating && len(a.oldPasswords) != len(a.passwords) {
			return nil, errors.New(`lacks a line "user: ROLE:PASSWORD": restore it from a backup`)
		}
		return a, nil
	case X509:
	default:
		return nil, fmt.Errorf("has the unknown setting %q: want x509 or digest", "identity: "+a.Identity)
	}
	key, certs, err := keyAndCertificates(d)
	switch {
	case err != nil:
		return nil, err
	case len(certs) != 1 && len(certs) != 3, !matchesKey(certs[0], key):
		return nil, errors.New("lacks a certificate, or its private key does not match its certificate: restore it from a backup")
	}
	a.key, a.root, a.links = key, certs[0], d.links()
	if len(certs) == 3 {
		a.crossSigned, a.oldRoot = certs[1], certs[2]
	}
	return a, nil
}

func passwordsOf(d document, key string) map[task.Role]string {
	passwords := make(map[task.Role]string)
	for user := range d.all(key) {
		name, password, _ := strings.Cut(user, ":")
		if role, err := task.ParseRole(name); err == nil && password != "" {
			passwords[role] = password
		}
	}
	return passwords
}

func digestUser(role task.Role, passwords map[task.Role]string) string {
	return role.String() + ":" + passwords[role]
}

// Rotating reports whether a rotation is in progress, during which files from before the rotation
// are still accepted.
func (a *Authority) Rotating() bool { return a.rotating }

// Rotate starts a rotation by generating a new CA key or new passwords. Files issued afterward
// interoperate with older files.
func (a *Authority) Rotate() error {
	if a.rotating {
		return errors.New("access: a key rotation is already in progress")
	}
	now := time.Now()
	signer, root, passwords := a.key, a.root, a.passwords
	if err := a.renew(now); err != nil {
		return err
	}
	a.rotating = true
	if a.Identity == Digest {
		a.oldPasswords = passwords
		return nil
	}
	// Cross-sign the new CA with the old key, so that machines that trust only the old CA accept
	// new certificates.
	template := &x509.Certificate{
		Subject: a.root.Subject, NotBefore: a.root.NotBefore, NotAfter: root.NotAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: a.root.KeyUsage, SubjectKeyId: a.root.SubjectKeyId,
	}
	var err error
	a.oldRoot = root
	a.crossSigned, err = sign(template, root, a.key.Public(), signer)
	return err
}

// Finish ends a rotation. Files issued afterward reject the credentials from before
// [Authority.Rotate].
func (a *Authority) Finish() error {
	if !a.rotating {
		return errors.New("access: no key rotation is in progress")
	}
	if a.crossSigned != nil {
		kept := a.links[:min(len(a.links), maxLinks-1)]
		a.links = append([]*pem.Block{{Type: linkBlockType, Bytes: a.crossSigned.Raw}}, kept...)
	}
	a.rotating, a.crossSigned, a.oldRoot = false, nil, nil
	return nil
}

// Update loads the authority at path and calls the change function. If that function succeeds,
// Update saves the authority. Update holds a file lock, so concurrent updates run one at a time.
func Update(path string, change func(*Authority) error) error {
	// Resolve symbolic links. Otherwise saving would replace the link with a regular file that
	// holds a copy of the CA key.
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	dir, err := os.Open(filepath.Dir(path)) // lock the directory, because saving replaces the file
	if err != nil {
		return fmt.Errorf("access: %w", err)
	}
	defer dir.Close() // releases the lock
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("access: lock %s: %w", dir.Name(), err)
	}
	a, err := OpenAuthority(path)
	if err != nil {
		return err
	}
	if err := change(a); err != nil {
		return err
	}
	if err := a.Save(path); err != nil {
		return err
	}
	_ = dir.Sync() // make the rename durable; some file systems do not support this
	return nil
}

// replaceFile atomically writes a file that only its owner can read.
func replaceFile(path string, text []byte) error {
	err := filetree.WriteAtomically(filepath.Dir(path), "."+filepath.Base(path)+"-*", path, func(f *os.File) error {
		_, err := f.Write(text) // a temporary file has mode 0600
		return errors.Join(err, f.Sync())
	})
	if err != nil {
		return fmt.Errorf("access: %w", err)
	}
	return nil
}
