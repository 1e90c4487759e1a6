// Package openid is a client of OpenID Connect's authorization code flow, with PKCE.
//
//	link, flow, err := client.Start(ctx, settings, "#/tasks")  // The browser stores flow, and opens link.
//	identity, view, err := client.Finish(ctx, settings, flow, query)  // The provider has redirected with query.
//
// A [Client] keeps no state of a flow, so a flow can start on one master and end on another.
//
// A flow is a text with a random secret, which only the browser stores. The state, the nonce and the PKCE verifier are
// derived from the whole text. A response from the provider is therefore useless in another browser, and a changed text
// matches no response. This needs no signature: anybody may start a flow.
package openid

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/mwqueue/mw/internal/security/sso"
	"golang.org/x/oauth2"
)

const (
	// flowLifetime is how long a person can take to sign in at the provider.
	flowLifetime = 30 * time.Minute

	// clockSkew is the tolerated difference between the clocks of the masters and the provider.
	clockSkew = 5 * time.Minute

	maxViewLength = 4096
)

// A flow is one sign-in in progress. Its text has the form SECRET.STARTED.VIEW.
type flow struct {
	text     string
	started  time.Time
	view     string
	settings sso.Settings
}

func parseFlow(settings sso.Settings, text string) (flow, error) {
	_, rest, _ := strings.Cut(text, ".")
	number, view, _ := strings.Cut(rest, ".")
	seconds, err := strconv.ParseInt(number, 10, 64)
	f := flow{text, time.Unix(seconds, 0), view, settings}
	switch age := time.Since(f.started); {
	case !settings.IsOn():
		return f, sso.ErrOff
	case err != nil:
		return f, refusef("this browser has not started the sign-in; sign in again")
	case !strings.HasPrefix(view, "#/") || len(view) > maxViewLength: // A fragment cannot leave the page.
		return f, refusef(`the return address %.100q is not a view of the web UI, such as "#/tasks"`, view)
	case age > flowLifetime || age < -clockSkew:
		return f, refusef("the sign-in has taken too long; sign in again")
	}
	return f, nil
}

// derive returns one of the flow's values. The value depends on the provider, so a code never goes to another issuer.
func (f flow) derive(purpose string) string {
	mac := hmac.New(sha256.New, []byte(f.text))
	fmt.Fprintf(mac, "%s\n%s\n%s", purpose, f.settings.Issuer, f.settings.ClientID)
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

func (f flow) state() string    { return f.derive("state") }
func (f flow) nonce() string    { return f.derive("nonce") }
func (f flow) verifier() string { return f.derive("verifier") }

// Start returns the provider's sign-in page, and the text that [Client.Finish] needs. The view is the fragment of the web UI's
// URL to which the person returns.
func (c *Client) Start(ctx context.Context, settings sso.Settings, view string) (link, flowText string, _ error) {
	f, err := parseFlow(settings, fmt.Sprintf("%s.%d.%s", rand.Text(), time.Now().Unix(), view))
	if err != nil {
		return "", "", err
	}
	p, err := c.provider(ctx, settings)
	if err != nil {
		return "", "", err
	}
	return p.client().AuthCodeURL(f.state(), oidc.Nonce(f.nonce()), oauth2.S256ChallengeOption(f.verifier())), f.text, nil
}

// Finish verifies the query with which the provider has redirected the browser. It returns the person, and the view that
// was passed to [Client.Start]. Every error, except that of ctx, wraps [sso.ErrRefused] or [sso.ErrProvider].
func (c *Client) Finish(ctx context.Context, settings sso.Settings, flowText string, query url.Values) (_ sso.Identity, view string, _ error) {
	f, err := parseFlow(settings, flowText)
	if err != nil {
		return sso.Identity{}, "", err
	}
	if !hmac.Equal([]byte(query.Get("state")), []byte(f.state())) {
		return sso.Identity{}, "", refusef("the response's state belongs to another sign-in; sign in again")
	}
	p, err := c.provider(ctx, settings)
	if err != nil {
		return sso.Identity{}, "", err
	}
	if err := p.checkResponse(query); err != nil {
		return sso.Identity{}, "", err
	}
	var token *oauth2.Token
	err = c.limitExchange(ctx, func() (err error) {
		token, err = p.redeem(ctx, f, query.Get("code"))
		return err
	})
	if err != nil {
		return sso.Identity{}, "", err
	}
	idToken, err := p.verify(ctx, f, token)
	if err != nil {
		return sso.Identity{}, "", err
	}
	id, err := p.identify(ctx, idToken, token)
	return id, f.view, err
}

// checkResponse checks the authorization response, as in OpenID Connect Core 3.1.2.7 and RFC 9207.
func (p *provider) checkResponse(query url.Values) error {
	switch {
	case query.Has("error"):
		return refusef("the provider reports %.400q", strings.TrimSuffix(query.Get("error")+": "+query.Get("error_description"), ": "))
	case (query.Has("iss") || p.SendsIssuer) && query.Get("iss") != p.settings.Issuer:
		return refusef("the response names the issuer %.200q, want %q", query.Get("iss"), p.settings.Issuer)
	case query.Get("code") == "":
		return refusef("the response has no code")
	}
	return nil
}

// redeem exchanges a code for the provider's tokens.
func (p *provider) redeem(ctx context.Context, f flow, code string) (*oauth2.Token, error) {
	token, err := p.client().Exchange(withHTTPClient(ctx), code, oauth2.VerifierOption(f.verifier()))
	// The body of a rejection can quote the request, which has the client secret.
	switch rejection, isRejected := errors.AsType[*oauth2.RetrieveError](err); {
	case isRejected && rejection.ErrorCode == "invalid_grant":
		return nil, refusef("the provider has rejected the code as used, expired or foreign; sign in again")
	case isRejected:
		return nil, fmt.Errorf(`%w: its token endpoint responds with status %d and the error %.40q; `+
			`an administrator must check the client ID and secret in "mw sso set"`, sso.ErrProvider, rejection.Response.StatusCode, rejection.ErrorCode)
	case err != nil:
		return nil, providerError("redeem the code", err)
	}
	return token, nil
}

func refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %s", sso.ErrRefused, fmt.Sprintf(format, args...))
}
