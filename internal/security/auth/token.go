// Package auth issues, stores and verifies the bearer tokens of the HTTP API.
//
//	store := auth.Store{Sessions: sessions}
//	secret, err := store.CreateToken(ctx, auth.Token{Name: "alice", Role: auth.User})
//	grant, err := verifier.Verify(ctx, secret)
//
// A token's secret consists of 256 random bits. ZooKeeper stores only its SHA-256 hash, under
// /tokens. A fast hash is enough, because a secret of that length cannot be guessed.
package auth

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// A Role is a set of permissions.
type Role string

// These are the roles that a token can have.
const (
	Viewer Role = "viewer" // lists tasks and reads the cluster's state
	User   Role = "user"   // also submits tasks, and reads and changes the owner's tasks
	Worker Role = "worker" // only runs tasks, as a remote worker
	Admin  Role = "admin"  // has every permission
)

// Roles returns all roles.
func Roles() []Role { return []Role{Viewer, User, Worker, Admin} }

// Includes reports whether r has all permissions of the other role.
func (r Role) Includes(other Role) bool {
	return r == other || r == Admin || r == User && other == Viewer
}

// A Token describes a credential without its secret.
type Token struct {
	Name    string    `json:"name"`             // The token's unique name.
	Owner   string    `json:"owner,omitempty"`  // The owner of the tasks that the token submits. It defaults to the name.
	Role    Role      `json:"role,omitempty"`   // The token's permissions. Only a request with replaces can omit it.
	Scope   Scope     `json:"scope,omitzero"`   // Restricts a user or worker token, or lets a viewer token read the data of some owners.
	Created time.Time `json:"created,omitzero"` // When the token was created.
	Expires time.Time `json:"expires,omitzero"` // Absent if the token never expires.

	// NeverExpires, in a request with Replaces, creates a token that does not expire.
	NeverExpires bool `json:"never_expires,omitempty"`

	// Replaces names an earlier token, which supplies the default owner, role, lifetime and lists of the scope. If that
	// token expires or is revoked, its tasks and schedules continue with the rights of this token.
	Replaces string `json:"replaces,omitempty"`

	// Person is set if the token comes from single sign-on. It cannot be set in a request.
	Person Person `json:"person,omitzero"`

	// SignedInUntil is when the caller's sign-in expires. In a list or a record, it marks a token of the web UI that has
	// only sign-ins, and is when the last of them ends. It cannot be set in a request.
	SignedInUntil time.Time `json:"signed_in_until,omitzero"`
}

// These errors are returned by a [Store].
var (
	ErrNoToken     = errors.New("no such token")
	ErrTokenExists = errors.New("a token with this name exists")

	ErrNotReplaceable = errors.New("the token cannot be replaced")
)

// ErrUnauthenticated is returned for a secret that is unknown, revoked or expired.
var ErrUnauthenticated = errors.New("not authenticated")

// ErrSignInExpired accompanies [ErrUnauthenticated] for the expired secret of a sign-in.
var ErrSignInExpired = errors.New("sign in again")

// Validate returns an error if the token cannot be created. A [Store] checks an inherited role later.
func (t Token) Validate() error {
	if err := task.CheckOwner(t.Name); err != nil {
		return fmt.Errorf("token name: %w", err)
	}
	if err := task.CheckOwner(cmp.Or(t.Owner, t.Name)); err != nil {
		return fmt.Errorf("owner: %w", err)
	}
	inheritsRole := t.Role == "" && t.Replaces != ""
	if !inheritsRole && !slices.Contains(Roles(), t.Role) {
		return fmt.Errorf("unknown role %.40q: want viewer, user, worker or admin", t.Role)
	}
	if t.Person != (Person{}) {
		return errors.New("only a sign-in can create a token for a person")
	}
	if !t.SignedInUntil.IsZero() {
		return errors.New("only a sign-in can set signed_in_until")
	}
	if t.NeverExpires && !t.Expires.IsZero() {
		return errors.New("give either expires or never_expires")
	}
	if t.Expired(time.Now()) {
		return errors.New("the expiry time is in the past")
	}
	return t.Scope.validate(t.Role)
}

// Expired reports whether the token has expired at the given time.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// Rights returns a text such as "role user, owner shop, queues=mail".
func (t Token) Rights() string {
	return strings.TrimSuffix(fmt.Sprintf("role %s, owner %s, %s", t.Role, t.Owner, t.Scope), ", ")
}

// Owns reports whether the token may read and change what belongs to the given owner. Only
// administrators have access to tasks without an owner.
func (t Token) Owns(owner string) bool { return t.Role == Admin || owner != "" && owner == t.Owner }

// newSecret returns a random secret. Its prefix lets secret scanners recognize it.
func newSecret() string {
	var random [32]byte
	rand.Read(random[:])
	return "mwt_" + base64.RawURLEncoding.EncodeToString(random[:])
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}
