package enroll

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
)

// keepExpired is how long an expired token is kept, so that a refusal can name the expiry.
const keepExpired = 7 * 24 * time.Hour

// A TokenInfo describes a join token without its secret.
type TokenInfo struct {
	ID      string    `json:"id"`
	Role    Role      `json:"role"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"` // zero if the token never expires
}

// Expired reports whether the token has expired at the given time.
func (t TokenInfo) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

type tokenRecord struct {
	TokenInfo
	SHA256 string `json:"sha256"`
	CAHash string `json:"ca,omitempty"`
	Secret string `json:"secret,omitempty"` // only for [Registry.CreateFirstWorkerToken]
}

// CreateToken stores and returns a new join token. With a lifetime of 0, the token never expires.
func (r *Registry) CreateToken(ctx context.Context, role Role, lifetime time.Duration) (Token, error) {
	return r.createToken(ctx, role, lifetime, false)
}

// CreateFirstWorkerToken creates the worker token that "mw cluster init" prints. That token lists only one server,
// so the registry keeps its secret, and sends it to each new server with the current list. Only servers can read
// the secret, and they have the CA's key anyway.
func (r *Registry) CreateFirstWorkerToken(ctx context.Context, lifetime time.Duration) (Token, error) {
	return r.createToken(ctx, Worker, lifetime, true)
}

func (r *Registry) createToken(ctx context.Context, role Role, lifetime time.Duration, keepsSecret bool) (Token, error) {
	v, err := r.load(ctx)
	if err != nil {
		return Token{}, err
	}
	t := Token{Role: role, ID: strings.ToLower(rand.Text()[:8]), Secret: strings.ToLower(rand.Text())}
	if t.CAHash, err = v.CAHash(); err != nil {
		return Token{}, err
	}
	t.Servers = v.serverAddresses()
	info := TokenInfo{ID: t.ID, Role: role, Created: time.Now().UTC()}
	entry := audit.Entry{Action: "cluster token create", Target: t.ID, Detail: "role " + string(role)}
	if lifetime != 0 {
		info.Expires = info.Created.Add(lifetime)
		entry.Detail += ", expires " + info.Expires.Format(time.RFC3339)
	}
	fields := tokenRecord{TokenInfo: info, SHA256: hashOf(t.Secret), CAHash: t.CAHash}
	if keepsSecret {
		fields.Secret = t.Secret
	}
	record, path := encode(fields), tokensPath+"/"+t.ID
	return t, r.update(ctx, func(v edit) error {
		if stored, _, _ := v.s.Get(ctx, path); bytes.Equal(stored, record) { // An earlier try has succeeded.
			return nil
		}
		v.pruneTokens(ctx)
		return v.commit(ctx, entry, coordinator.CreateOp(path, record, coordinator.Persistent))
	})
}

func (c Cluster) serverAddresses() (addresses []string) {
	for _, m := range c.Members {
		addresses = append(addresses, m.Address)
	}
	return addresses
}

// firstWorkerToken returns the text for [Grant].WorkerToken.
func (v snapshot) firstWorkerToken(ctx context.Context) (string, error) {
	records, err := readAll[tokenRecord](ctx, v.s, tokensPath)
	for _, t := range records {
		if t.Secret != "" && !t.Expired(time.Now()) && !v.hasRevoked(t.CAHash) {
			return Token{Role: t.Role, ID: t.ID, Secret: t.Secret, CAHash: t.CAHash, Servers: v.serverAddresses()}.String(), nil
		}
	}
	return "", err
}

// pruneTokens deletes tokens that expired long ago. If it fails, the next call catches up.
func (v snapshot) pruneTokens(ctx context.Context) {
	tokens, _ := readAll[TokenInfo](ctx, v.s, tokensPath)
	for _, t := range tokens {
		if t.Expired(time.Now().Add(-keepExpired)) {
			_ = v.s.Delete(ctx, tokensPath+"/"+t.ID, coordinator.AnyVersion)
		}
	}
}

// Tokens lists the join tokens, except those that a finished rotation has revoked.
func (r *Registry) Tokens(ctx context.Context) ([]TokenInfo, error) {
	v, err := r.load(ctx)
	if err != nil {
		return nil, err
	}
	records, err := readAll[tokenRecord](ctx, v.s, tokensPath)
	return v.unrevoked(records), err
}

// unrevoked returns the tokens whose CA the cluster accepts.
func (c Cluster) unrevoked(records []tokenRecord) (tokens []TokenInfo) {
	for _, t := range records {
		if !c.hasRevoked(t.CAHash) {
			tokens = append(tokens, t.TokenInfo)
		}
	}
	return tokens
}

// RevokeToken deletes a join token. Hosts that have joined with it are not affected.
func (r *Registry) RevokeToken(ctx context.Context, id string) error {
	unknown := fmt.Errorf(`there is no join token %.20q; "mw cluster token ls" lists the tokens`, id)
	return r.update(ctx, func(v edit) error {
		if isInvalidName(id) {
			return unknown
		}
		entry := audit.Entry{Action: "cluster token revoke", Target: id}
		switch err := v.commit(ctx, entry, coordinator.DeleteOp(tokensPath+"/"+id, coordinator.AnyVersion)); {
		case !errors.Is(err, coordinator.ErrNoNode):
			return err
		case v.inDoubt:
			return nil
		}
		return unknown
	})
}

// checkToken returns a [Refusal] unless the request's token admits the requested role.
func (v snapshot) checkToken(ctx context.Context, q JoinRequest) error {
	remedy := fmt.Sprintf(`run "mw cluster token create --role %s" on a server`, q.Role)
	switch t, _, err := read[tokenRecord](ctx, v.s, tokensPath+"/"+q.TokenID); {
	case errors.Is(err, coordinator.ErrNoNode):
		return refusef("the join token %s was revoked or does not exist; %s", q.TokenID, remedy)
	case err != nil:
		return err
	case !matches(q.TokenSecret, t.SHA256):
		return refusef("the join token %s has the wrong secret; copy it again", t.ID)
	case t.Expired(time.Now()):
		return refusef("the join token %s expired at %s; %s", t.ID, t.Expires.Format(time.RFC3339), remedy)
	case v.hasRevoked(t.CAHash):
		return refusef("the join token %s predates a rotation of the authority; %s", t.ID, remedy)
	case t.Role != q.Role:
		return refusef("the join token %s is for a %s, not a %s; %s", t.ID, t.Role, q.Role, remedy)
	}
	return nil
}

func matches(secret, hash string) bool {
	return subtle.ConstantTimeCompare([]byte(hashOf(secret)), []byte(hash)) == 1
}
