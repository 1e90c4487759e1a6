package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"
)

const (
	clientID    = "mw"
	redirectURL = "https://example.com/mw/"
)

var (
	clientSecret = canary + "/+ secret"
	encodeURL    = base64.RawURLEncoding.EncodeToString
)

type object = map[string]any

// A mockProvider is an OpenID Connect provider on loopback, whose responses a test can change.
type mockProvider struct {
	*httptest.Server

	mu       sync.Mutex // protects the fields below
	key      *ecdsa.PrivateKey
	metadata object
	requests map[string]int       // by path
	codes    map[string]*exchange // deleted on use
	tokens   map[string]*exchange // by access token
}

// An exchange holds the messages of one sign-in.
type exchange struct {
	flow      string
	query     url.Values // of the redirect to the web UI
	challenge string
	claims    object // of the ID token
	algorithm string
	key       *ecdsa.PrivateKey
	response  object // overrides fields of the token response
	userInfo  object
}

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func newMockProvider(t testing.TB) *mockProvider {
	p := &mockProvider{key: newKey(), requests: make(map[string]int), codes: make(map[string]*exchange), tokens: make(map[string]*exchange)}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		status, body := p.respond(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(p.Close)
	p.metadata = object{
		"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
		"jwks_uri": p.URL + "/keys", "userinfo_endpoint": p.URL + "/userinfo",
		"id_token_signing_alg_values_supported": []string{"ES256", "HS256", "none"}, "authorization_response_iss_parameter_supported": true,
	}
	return p
}

func (p *mockProvider) change(edit func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	edit()
}

func (p *mockProvider) respond(r *http.Request) (status int, body object) {
	p.requests[r.URL.Path]++
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		return 200, p.metadata
	case "/keys":
		point := must(p.key.PublicKey.Bytes())
		return 200, object{"keys": []object{{"kty": "EC", "crv": "P-256", "x": encodeURL(point[1:33]), "y": encodeURL(point[33:])}}}
	case "/token":
		return p.redeem(r)
	}
	if x := p.tokens[r.Header.Get("Authorization")]; x != nil && x.userInfo != nil {
		return 200, x.userInfo
	}
	return 401, nil
}

func (p *mockProvider) redeem(r *http.Request) (status int, body object) {
	user, password, _ := r.BasicAuth()
	if user != clientID || password != url.QueryEscape(clientSecret) {
		return 401, object{"error": "invalid_client", "error_description": password}
	}
	x, verifier := p.codes[r.FormValue("code")], sha256.Sum256([]byte(r.FormValue("code_verifier")))
	delete(p.codes, r.FormValue("code"))
	if x == nil || x.challenge != encodeURL(verifier[:]) || r.FormValue("redirect_uri") != redirectURL {
		return 400, object{"error": "invalid_grant"}
	}
	token := rand.Text()
	p.tokens["Bearer "+token] = x
	body = object{"access_token": token, "token_type": "Bearer", "id_token": x.idToken()}
	maps.Copy(body, x.response)
	return 200, body
}

// authorize simulates the browser's visit to the provider. It adds the given claims to a valid ID token.
func (p *mockProvider) authorize(link string, claims object) *exchange {
	p.mu.Lock()
	defer p.mu.Unlock()
	request, code := must(url.Parse(link)).Query(), rand.Text()
	x := &exchange{
		query: url.Values{"code": {code}, "state": {request.Get("state")}, "iss": {p.URL}}, challenge: request.Get("code_challenge"),
		claims: object{
			"iss": p.URL, "aud": request.Get("client_id"), "nonce": request.Get("nonce"), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		},
		algorithm: "ES256", key: p.key, response: object{}, userInfo: object{"sub": claims["sub"]},
	}
	maps.Copy(x.claims, claims)
	p.codes[code] = x
	return x
}

func (x *exchange) idToken() string {
	text := encodeURL(must(json.Marshal(object{"alg": x.algorithm}))) + "." + encodeURL(must(json.Marshal(x.claims)))
	var signature []byte
	switch x.algorithm {
	case "ES256":
		sum := sha256.Sum256([]byte(text))
		r, s, err := ecdsa.Sign(rand.Reader, x.key, sum[:])
		signature = append(must(r, err).FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	case "HS256":
		mac := hmac.New(sha256.New, []byte(clientSecret))
		mac.Write([]byte(text))
		signature = mac.Sum(nil)
	}
	return text + "." + encodeURL(signature)
}
