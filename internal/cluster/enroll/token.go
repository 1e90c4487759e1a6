package enroll

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/security/access"
)

// A Role determines which processes a host may run.
type Role string

// These are the roles of hosts.
const (
	Server Role = "server" // runs a server, a master and a worker
	Worker Role = "worker" // runs only a worker
)

// Check returns an error if the role is unknown.
func (r Role) Check() error {
	if r != Server && r != Worker {
		return fmt.Errorf("unknown role %.40q: want server or worker", string(r))
	}
	return nil
}

// A Token is a join token. Its text form is mwjoin_ROLE_ID_SECRET_CAHASH@HOST,HOST.
type Token struct {
	Role    Role
	ID      string // not secret; names the token in lists and in the audit log
	Secret  string
	CAHash  string
	Servers []string // host names or IP addresses
}

const tokenPrefix = "mwjoin"

func (t Token) String() string {
	fields := []string{tokenPrefix, string(t.Role), t.ID, t.Secret, t.CAHash}
	return strings.Join(fields, "_") + "@" + strings.Join(t.Servers, ",")
}

// ParseToken parses a token's text form. Its errors do not contain the text.
func ParseToken(text string) (Token, error) {
	head, servers, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")), "@")
	fields := strings.Split(head, "_")
	if fields[0] != tokenPrefix {
		return Token{}, errors.New(`this is not a join token; create one on a server with "mw cluster token create"`)
	}
	damaged := errors.New("the join token is incomplete or damaged; copy it again")
	if len(fields) != 5 {
		return Token{}, damaged
	}
	t := Token{Role(fields[1]), fields[2], fields[3], fields[4], strings.Split(servers, ",")}
	words := append([]string{t.ID, t.Secret, t.CAHash}, t.Servers...)
	if t.Role.Check() != nil || len(t.CAHash) != 2*sha256.Size || slices.ContainsFunc(words, isInvalidName) {
		return Token{}, damaged
	}
	return t, nil
}

func isInvalidName(name string) bool { return access.CheckName(name) != nil }

// CAHashes returns the hashes of the CAs that an access file trusts. The file's issuer comes first.
func CAHashes(f *access.File) (hashes []string) {
	for block, rest := pem.Decode(f.CACertificates()); block != nil; block, rest = pem.Decode(rest) {
		hashes = append(hashes, hashOf(block.Bytes))
	}
	return hashes
}

func hashOf[T string | []byte](data T) string {
	sum := sha256.Sum256([]byte(data))
	return hex.EncodeToString(sum[:])
}
