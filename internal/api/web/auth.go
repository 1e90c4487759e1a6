package web

import (
	"crypto/rand"
	"crypto/subtle"
	_ "embed"
	"net/http"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/api/webui"
)

// lockedPage explains how to sign in.
//
//go:embed locked.html
var lockedPage []byte

// An authHandler is middleware that admits requests with the current one-time key or with the
// session cookie.
type authHandler struct {
	addr     string
	announce func(string)
	next     http.Handler

	// The cookie's name. It is random because browsers share cookies among a host's ports, and a
	// host can run several masters.
	cookie  string
	session string // The cookie's value.

	mu  sync.Mutex // Protects key.
	key string     // The current one-time key.
}

func newAuthHandler(addr string, announce func(string), next http.Handler) http.Handler {
	a := &authHandler{
		addr: addr, announce: announce, next: next,
		cookie: "mw-" + strings.ToLower(rand.Text()[:8]), session: rand.Text(),
	}
	a.key = rand.Text()
	a.announceKey(a.key)
	return http.NewCrossOriginProtection().Handler(a)
}

// announceKey publishes the login URL for key.
func (a *authHandler) announceKey(key string) { a.announce("http://" + a.addr + "/?key=" + key) }

func (a *authHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	webui.SetHeaders(w.Header())
	w.Header().Set("Cache-Control", "no-store")
	isPage := r.URL.Path == "/"
	switch from := r.Header.Get("Sec-Fetch-Site"); {
	case !isPage && from != "" && from != "same-origin" && from != "none":
		http.Error(w, "cross-origin requests are not allowed", http.StatusForbidden)
	case isPage && r.Method == http.MethodGet && a.redeemKey(r.URL.Query().Get("key")):
		http.SetCookie(w, &http.Cookie{Name: a.cookie, Value: a.session, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
		http.Redirect(w, r, "/", http.StatusSeeOther)
	// The browser is already logged in. Redirect it to remove the used key from the URL.
	case a.hasSession(r) && isPage && r.URL.RawQuery != "":
		http.Redirect(w, r, "/", http.StatusSeeOther)
	case webui.IsAsset(r.URL.Path) && webui.Serve(w, r): // Static files contain no cluster data.
	case a.hasSession(r):
		a.next.ServeHTTP(w, r)
	case isPage:
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = w.Write(lockedPage) // An error means that the client has disconnected.
	default:
		http.Error(w, "not logged in: open the URL that the master printed", http.StatusUnauthorized)
	}
}

// redeemKey reports whether key is the current one-time key. If so, it generates and announces a
// new key.
func (a *authHandler) redeemKey(key string) bool {
	next := rand.Text()
	a.mu.Lock()
	valid := subtle.ConstantTimeCompare([]byte(key), []byte(a.key)) == 1
	if valid {
		a.key = next
	}
	a.mu.Unlock()
	if valid {
		a.announceKey(next)
	}
	return valid
}

// hasSession reports whether the request carries the session cookie.
func (a *authHandler) hasSession(r *http.Request) bool {
	c, err := r.Cookie(a.cookie)
	return err == nil && subtle.ConstantTimeCompare([]byte(c.Value), []byte(a.session)) == 1
}
