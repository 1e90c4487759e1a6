package access

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// A Request describes the access file to issue.
type Request struct {
	Role  task.Role
	Name  string    // the machine's name; for a server, its host in the server list
	Hosts []string  // additional host names and IP addresses
	Until time.Time // certificate expiry, capped at the authority's expiry

	Managed bool // see [File].Managed
}

// String formats the request as one line, in the format of the authority file.
func (r Request) String() string {
	return strings.Join(append([]string{r.Role.String(), r.Name, r.Until.UTC().Format(time.DateOnly)}, r.Hosts...), " ")
}

func parseRequest(line string) (r Request, err error) {
	words := strings.Fields(line)
	if len(words) < 3 {
		return r, errors.New("it needs a role, a name and a date")
	}
	if r.Role, err = task.ParseRole(words[0]); err != nil {
		return r, err
	}
	if r.Until, err = time.Parse(time.DateOnly, words[2]); err != nil {
		return r, err
	}
	r.Name, r.Hosts = words[1], words[3:]
	return r, nil
}

// CheckName returns an error if name is not a valid machine name. The name must also be safe to use
// in a file name.
func CheckName(name string) error {
	bad := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("._-", c)
	}
	if net.ParseIP(name) != nil {
		return nil
	}
	if name == "" || len(name) > 200 || strings.ContainsAny(name[:1], ".-") || strings.ContainsFunc(name, bad) {
		return fmt.Errorf("access: invalid machine name %q: use letters, digits, dots and dashes, as in w1 or zk1.example.com", name)
	}
	return nil
}

// Issue returns the content of a new access file; with X509, each file has its own private key. The
// authority records the request, so that the file can be reissued after a key rotation. Call
// [Authority.Save] to persist that record.
func (a *Authority) Issue(r Request) ([]byte, error) {
	for _, name := range append([]string{r.Name}, r.Hosts...) {
		if err := CheckName(name); err != nil {
			return nil, err
		}
	}
	d := document{fields: []field{
		{"role", r.Role.String()}, {"name", r.Name}, {"servers", a.Servers}, {"identity", a.Identity},
	}}
	if r.Managed {
		d.fields = append(d.fields, field{"managed", "yes"})
	}
	if r.Role == task.RoleServer && a.Identity == X509 {
		if err := a.assignMemberIDs(); err != nil {
			return nil, err
		}
		d.fields = append(d.fields, field{"members", formatMembers(a.members)})
	}
	if a.Identity == Digest {
		d.fields = append(d.fields, field{"user", digestUser(r.Role, a.passwords)})
	}
	d.fields = append(d.fields, field{"identities", string(a.Identities().Encode())})
	if a.Identity == X509 {
		if err := a.certify(&d, r); err != nil {
			return nil, err
		}
	}
	a.remember(r)
	return d.encode("access"), nil
}

// certify generates a private key and a certificate chain for the request r, and adds both to the
// document d.
func (a *Authority) certify(d *document, r Request) error {
	key, err := newKey()
	if err != nil {
		return err
	}
	own, err := sign(a.template(r, time.Now(), false), a.root, key.Public(), a.key)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	d.blocks = append(d.blocks, &pem.Block{Type: "PRIVATE KEY", Bytes: secret})
	api, err := a.apiBlocks(key, r, time.Now())
	if err != nil {
		return err
	}
	d.blocks = append(d.blocks, api...)
	d.addCertificates(own, a.crossSigned, a.root, a.oldRoot)
	return nil
}

func (a *Authority) remember(r Request) {
	same := func(before Request) bool { return before.Role == r.Role && before.Name == r.Name }
	if i := slices.IndexFunc(a.issued, same); i >= 0 {
		a.issued[i] = r
		return
	}
	a.issued = append(a.issued, r)
}

// Forget removes a machine from the list of issued files, and reports whether it was listed. The
// machine's files stay valid until the keys are rotated.
func (a *Authority) Forget(name string) bool {
	n := len(a.issued)
	a.issued = slices.DeleteFunc(a.issued, func(r Request) bool { return r.Name == name })
	return len(a.issued) < n
}

// Identities returns the ACL identities of each role. During a rotation with Digest, it includes
// the identities of both the old and the new passwords.
func (a *Authority) Identities() task.Identities {
	identities := make(task.Identities)
	for _, role := range task.Roles() {
		switch {
		case a.Identity == X509:
			identities[role] = []string{"x509:CN=" + subjectPrefix + role.String()}
		case a.rotating:
			identities[role] = []string{"digest:" + digest(digestUser(role, a.passwords)), "digest:" + digest(digestUser(role, a.oldPasswords))}
		default:
			identities[role] = []string{"digest:" + digest(digestUser(role, a.passwords))}
		}
	}
	return identities
}

// Own returns a temporary access file with the server role, with which the authority's owner can
// change the queue's ACLs. The file is valid for one day, and is neither saved nor recorded as
// issued.
func (a *Authority) Own() (*File, error) {
	own := *a
	own.issued = nil
	text, err := own.Issue(Request{Role: task.RoleServer, Name: "authority", Until: time.Now().AddDate(0, 0, 1)})
	if err != nil {
		return nil, err
	}
	f, err := Parse("the authority's temporary file", text)
	if err == nil && len(a.oldPasswords) > 0 {
		f.Formerly = digestUser(task.RoleServer, a.oldPasswords)
	}
	return f, err
}

// subjectPrefix precedes the role in a certificate's common name.
const subjectPrefix = "mw-"

const (
	// rootYears is the lifetime of a CA certificate.
	rootYears = 30

	// backdate is how far a certificate's start time lies in the past, to allow for slow clocks.
	backdate = 24 * time.Hour
)

func newKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// newRoot creates a self-signed CA certificate. Its name has a random suffix, so that the old and
// new CAs differ during a rotation.
func newRoot(key crypto.Signer, now time.Time) (*x509.Certificate, error) {
	id := make([]byte, 4)
	rand.Read(id) // never fails
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "mw authority " + hex.EncodeToString(id)},
		NotBefore: now.Add(-backdate), NotAfter: now.AddDate(rootYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	return sign(template, template, key.Public(), key)
}

// template describes a machine's certificate, or its certificate for the HTTP API.
func (a *Authority) template(r Request, now time.Time, forAPI bool) *x509.Certificate {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: subjectPrefix + r.Role.String()},
		NotBefore: now.Add(-backdate), NotAfter: r.Until,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if r.Until.After(a.root.NotAfter) {
		template.NotAfter = a.root.NotAfter
	}
	names := append([]string{r.Name}, r.Hosts...)
	if forAPI {
		template.Subject.CommonName, template.ExtKeyUsage = apiCommonName, nil
	}
	if r.Role == task.RoleServer || forAPI {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		names = append(names, "localhost", "127.0.0.1", "::1") // for local clients that verify host names
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	return template
}

func sign(template, parent *x509.Certificate, public crypto.PublicKey, signer crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func newPasswords() map[task.Role]string {
	passwords := make(map[task.Role]string)
	for _, role := range task.Roles() {
		passwords[role] = strings.ToLower(rand.Text())
	}
	return passwords
}

// digest returns the ACL ID for "user:password", as ZooKeeper's DigestAuthenticationProvider
// computes it.
func digest(user string) string {
	name, _, _ := strings.Cut(user, ":")
	sum := sha1.Sum([]byte(user))
	return name + ":" + base64.StdEncoding.EncodeToString(sum[:])
}
