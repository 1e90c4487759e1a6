package auth

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Tokens manages a cluster's tokens. [Store] and the API client implement it.
type Tokens interface {
	CreateToken(ctx context.Context, t Token) (secret string, err error)
	Tokens(ctx context.Context) ([]Token, error)
	RevokeToken(ctx context.Context, name string) error
}

// A Store keeps tokens in ZooKeeper, and records each change in the audit log. With access files, it
// requires the master role.
type Store struct {
	Sessions *coordinator.Client
	Log      zerolog.Logger // receives a warning if the audit log cannot be written

	// Series, if set, makes a new token take over the tasks of the revoked tokens with the same series and owner.
	Series string

	// Secret, if set, is the secret of a new token. It must come from an earlier [Store.CreateToken].
	Secret string
}

// A record is the data of a token's znode. Only a sign-in or a sign-out replaces it.
//
//mw:record Token: The data of /tokens/<name>.
type record struct {
	Token
	SHA256 string `json:"sha256"`           // the hash of the secret, in hexadecimal
	Series string `json:"series,omitempty"` // replaces the hash as the source of the ID, so that the ID outlasts a sign-in, or a restart of "mw dev"

	// ScopedSHA256 replaces SHA256 for a user token with a scope.
	ScopedSHA256 string `json:"scoped_sha256,omitempty"`

	// Inherits has the IDs of the token that this token replaces, and of that token's predecessors.
	Inherits []string `json:"inherits,omitempty"`

	// SignIns has the secrets that sign-ins have added, oldest first.
	SignIns []signIn `json:"sign_ins,omitempty"`

	// Stored is when the token was created, on the servers' clock. If it is absent, the znode's creation time applies.
	Stored time.Time `json:"stored,omitzero"`
}

// encodable returns the record in the form of its znode. [parseRecord] is its inverse.
func (r record) encodable() record {
	if r.Role == User && !r.Scope.IsZero() {
		r.SHA256, r.ScopedSHA256 = "", r.SHA256
	}
	return r
}

// id returns the ID that the seals of the token's tasks contain.
func (r record) id() seal.TokenID { return seal.NewTokenID(cmp.Or(r.Series, r.SHA256)) }

func tokenPath(name string) string { return task.TokensPath + "/" + name }

// CreateToken stores a new token and returns its secret, which cannot be read again.
func (st Store) CreateToken(ctx context.Context, t Token) (secret string, err error) {
	if err := t.Validate(); err != nil {
		return "", err
	}
	secret = cmp.Or(st.Secret, newSecret())
	var data []byte // the same in all tries
	isTaken := false
	err = zkretry.Reconnecting(st.Sessions.Session).Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		// In a new queue, this sets up access control. Otherwise /tokens could be created without an ACL.
		err := s.EnsureTree(ctx)
		if err == nil && data == nil {
			t, data, err = st.newRecord(ctx, s, t, secret)
		}
		if err != nil {
			return err
		}
		if _, err = s.Create(ctx, task.TokensPath, nil, coordinator.Persistent); err == nil || errors.Is(err, coordinator.ErrNodeExists) {
			_, err = s.Create(ctx, tokenPath(t.Name), data, coordinator.Persistent)
		}
		if isTaken = errors.Is(err, coordinator.ErrNodeExists); !isTaken {
			return err
		}
		if !inDoubt {
			return nil
		}
		stored, _, err := s.Get(ctx, tokenPath(t.Name))
		isTaken = !bytes.Equal(stored, data)
		return err
	})
	if err == nil && isTaken {
		err = ErrTokenExists
	}
	detail := fmt.Sprintf("role %s, owner %s", t.Role, t.Owner)
	if viewed := t.ViewedOwners(); len(viewed) > 0 {
		detail += ", for " + strings.Join(viewed, " and ")
	}
	if !t.Expires.IsZero() {
		detail += ", expires " + t.Expires.Format(time.RFC3339)
	}
	if t.Replaces != "" {
		detail += ", replaces " + t.Replaces
	}
	st.audit(ctx, err, audit.Entry{Action: "token create", Target: t.Name, Detail: detail})
	if err != nil {
		return "", fmt.Errorf("create token %s: %w", t.Name, err)
	}
	return secret, nil
}

// newRecord completes a new token, and returns the data of its znode.
func (st Store) newRecord(ctx context.Context, s *coordinator.Session, t Token, secret string) (_ Token, data []byte, err error) {
	t.Created = time.Now().UTC().Truncate(time.Second)
	var inherits []string
	if t.Replaces != "" {
		if t, inherits, err = succeed(ctx, s, t); err != nil {
			return t, nil, err
		}
	}
	t.Owner, t.Expires, t.NeverExpires = cmp.Or(t.Owner, t.Name), t.Expires.UTC(), false
	r := record{Token: t, SHA256: hashOf(secret), Series: st.Series, Inherits: inherits}
	data, err = json.Marshal(r.encodable())
	return t, data, err
}

// Tokens lists the tokens by name, including expired tokens.
func (st Store) Tokens(ctx context.Context) ([]Token, error) {
	s, err := st.Sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	return ReadTokens(ctx, s)
}

// ReadTokens is like [Store.Tokens], for a caller that has a session.
func ReadTokens(ctx context.Context, s *coordinator.Session) ([]Token, error) {
	records, _, err := readRecords(ctx, s)
	tokens := make([]Token, len(records))
	for i, r := range records {
		tokens[i] = r.Token
	}
	return tokens, err
}

func (st Store) audit(ctx context.Context, err error, e audit.Entry) {
	audit.Log{Sessions: st.Sessions, Log: st.Log}.RecordOutcome(ctx, err, e)
}

// readRecords returns all records by name, and the zxid of the last change to the list. A malformed
// record is listed without a role or a hash, so it can be revoked but grants nothing.
func readRecords(ctx context.Context, s *coordinator.Session) (records []record, zxid int64, err error) {
	names, stat, err := s.Children(ctx, task.TokensPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("list tokens: %w", err)
	}
	slices.Sort(names)
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = tokenPath(name)
	}
	for i, got := range s.GetEach(ctx, paths) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		if got.Err != nil {
			return nil, 0, fmt.Errorf("read token %s: %w", names[i], got.Err)
		}
		r := parseRecord(names[i], got.Bytes)
		r.Stored = cmp.Or(r.Stored, got.Stat.Ctime)
		records = append(records, r)
	}
	return records, stat.Pzxid, nil
}

func parseRecord(name string, data []byte) (r record) {
	if json.Unmarshal(data, &r) != nil || task.CheckOwner(r.Owner) != nil {
		r = record{}
	}
	r.Name, r.SHA256 = name, cmp.Or(r.SHA256, r.ScopedSHA256)
	return r
}
