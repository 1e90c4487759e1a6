package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

// This file keeps the tokens of people who use single sign-on.
//
// A person has one token, which never expires, so the person's tasks keep their rights. Each sign-in adds a secret that
// does expire. The record's own hash belongs to no secret.

// A Person is the holder of a token from single sign-on.
type Person struct {
	Issuer  string `json:"issuer"`          // The identity provider.
	Subject string `json:"subject"`         // The person's ID at the provider.
	Email   string `json:"email,omitempty"` // The verified email address at the last sign-in.

	// SignedInUntil is when the last of the person's secrets expires.
	SignedInUntil time.Time `json:"signed_in_until,omitzero"`
}

func (p Person) is(other Person) bool { return p.Issuer == other.Issuer && p.Subject == other.Subject }

// tokenName returns a name such as "alice@sso-k3j5h2m4qa7x". The suffix is a hash of the issuer and the subject, so a
// person cannot obtain an existing name by choosing a name at the provider.
func (p Person) tokenName(nickname string) string {
	local, _, _ := strings.Cut(strings.ToLower(cmp.Or(p.Email, nickname)), "@")
	local = strings.TrimLeft(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' || strings.ContainsRune("_.-", r) {
			return r
		}
		return -1
	}, local), ".-")
	sum := sha256.Sum256([]byte(p.Issuer + "\n" + p.Subject))
	return fmt.Sprintf("%.32s@sso-%.12s", cmp.Or(local, "user"), strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])))
}

// A SignInPlan is the result of a sign-in, and the writes that make it valid.
type SignInPlan struct {
	Token  Token
	Secret string

	// IsNewGrant is true if the person had no token, or a token with other rights.
	IsNewGrant bool

	// Ops must be one transaction, to which the caller must add a write of [SignInGuardPath].
	Ops []coordinator.Op
}

// PlanSignIn plans to give a new secret to wanted.Person, and the role, owner and scope of wanted to that person's
// token. The owner defaults to the token's name. A new token is named after the email address, or else the nickname.
//
// Other rights end the earlier secrets. Another owner also gives the token a new ID; see [revocation].
func PlanSignIn(ctx context.Context, s *coordinator.Session, wanted Token, nickname string) (plan SignInPlan, _ error) {
	old, exists, err := findPerson(ctx, s, wanted.Person)
	if err != nil {
		return plan, err
	}
	if wanted.Name = old.Name; !exists {
		if wanted.Name, err = nameFor(ctx, s, wanted.Person, nickname); err != nil {
			return plan, err
		}
	}
	now := time.Now().UTC().Truncate(time.Second)
	wanted.Owner, wanted.Created = cmp.Or(wanted.Owner, wanted.Name), now
	r := record{Token: wanted, SHA256: hashOf(newSecret()), Series: rand.Text()}
	plan.IsNewGrant = !exists || !old.hasRightsOf(wanted)
	if exists && old.Owner == wanted.Owner {
		r.Series, r.Created = old.Series, old.Created
	} else if exists {
		if err := writeRevocation(ctx, s, revocation{Token: old.Token, ID: old.id().String(), Moved: true}); err != nil {
			return plan, err
		}
	}
	if !plan.IsNewGrant {
		r.SHA256, r.SignIns = old.SHA256, old.SignIns
		for i, in := range r.SignIns {
			r.SignIns[i].Stored = cmp.Or(in.Stored, old.Stored.UTC())
		}
	}
	plan.Secret, r.Person.SignedInUntil = newSecret(), now.Add(SignInLifetime)
	if err := r.addSignIn(signIn{SHA256: hashOf(plan.Secret), Expires: r.Person.SignedInUntil}); err != nil {
		return plan, err
	}
	plan.Token, plan.Ops = r.Token, r.writeOps(exists)
	return plan, nil
}

// PlanSignOut is like [PlanSignIn], but ends all of a person's secrets. The plan has no operations if no secret is valid.
func PlanSignOut(ctx context.Context, s *coordinator.Session, p Person) (SignInPlan, error) {
	r, exists, err := findPerson(ctx, s, p)
	if err != nil || !exists || !time.Now().Before(r.Person.SignedInUntil) {
		return SignInPlan{}, err
	}
	r.SignIns, r.Person.SignedInUntil = nil, time.Time{}
	return SignInPlan{Token: r.Token, Ops: r.writeOps(true)}, nil
}

func findPerson(ctx context.Context, s *coordinator.Session, p Person) (_ record, exists bool, _ error) {
	records, _, err := readRecords(ctx, s)
	if i := slices.IndexFunc(records, func(r record) bool { return r.Person.is(p) }); i >= 0 {
		return records[i], true, nil
	}
	return record{}, false, err
}

// nameFor returns the name of a person's new token. A person whose token was revoked gets its name again, and so keeps
// the earlier tasks even if the email address has changed.
func nameFor(ctx context.Context, s *coordinator.Session, p Person, nickname string) (string, error) {
	revoked, err := readRevocations(ctx, s)
	if err != nil {
		return "", err
	}
	name := p.tokenName(nickname)
	if i := slices.IndexFunc(revoked, func(r storedRevocation) bool { return r.Person.is(p) }); i >= 0 {
		name = revoked[i].Name
	}
	data, _, err := s.Get(ctx, tokenPath(name))
	if err == nil && !parseRecord(name, data).Person.is(p) {
		return "", fmt.Errorf("%s: %w; an administrator must revoke it", name, ErrTokenExists)
	}
	return name, nil // The transaction fails if a concurrent sign-in has taken the name.
}

func (t Token) hasRightsOf(other Token) bool {
	return t.Role == other.Role && t.Owner == other.Owner && t.Scope.String() == other.Scope.String()
}

// writeOps returns the operations that store a record.
func (r record) writeOps(exists bool) []coordinator.Op {
	data, _ := json.Marshal(r.encodable()) // A record always encodes.
	return replaceToken(r.Name, data, exists)
}
