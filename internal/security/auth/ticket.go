package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// TicketLifetime is how long a ticket is valid. It allows for the clock skew between masters.
const TicketLifetime = time.Minute

var errBadTicket = fmt.Errorf("%w: the ticket has expired, or belongs to another URL or to a revoked token", ErrUnauthenticated)

// Ticket returns a credential that replaces the token, for one resource and until the given time.
//
// A ticket has the form EXPIRES.SIGNATURE.NAME. The signature is an HMAC whose key is the token's stored
// hash. Every master can therefore verify it, and it reveals neither the secret nor the hash.
func (g *Grant) Ticket(resource string, expires time.Time) (string, error) {
	if g.hash == "" {
		return "", errors.New(`a ticket requires a token from "mw token create"`)
	}
	return g.sign(resource, expires.Unix()), nil
}

func (g *Grant) sign(resource string, expires int64) string {
	mac := hmac.New(sha256.New, []byte(g.hash))
	fmt.Fprintf(mac, "ticket\n%d\n%s", expires, resource)
	return fmt.Sprintf("%d.%s.%s", expires, base64.RawURLEncoding.EncodeToString(mac.Sum(nil)), g.Name)
}

// VerifyTicket is like [Verifier.Verify] for a ticket from [Grant.Ticket].
func (v *Verifier) VerifyTicket(ctx context.Context, ticket, resource string) (*Grant, error) {
	return v.verify(ctx, errBadTicket, func(grants map[string]*Grant) *Grant { return signerOf(grants, ticket, resource, time.Now()) })
}

// signerOf returns the grant that issued a ticket for the resource. It returns nil if the ticket is
// invalid or has expired.
func signerOf(grants map[string]*Grant, ticket, resource string, now time.Time) *Grant {
	number, rest, _ := strings.Cut(ticket, ".")
	_, name, _ := strings.Cut(rest, ".")
	expires, err := strconv.ParseInt(number, 10, 64)
	if err != nil || expires <= now.Unix() {
		return nil
	}
	for _, g := range grants {
		// A malformed record has no hash, so anybody could compute its signature.
		if g.Name == name && g.hash != "" && hmac.Equal([]byte(ticket), []byte(g.sign(resource, expires))) {
			return g
		}
	}
	return nil
}
