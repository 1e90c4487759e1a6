package webui

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"sync"
	"time"
)

// signInTimeout is shorter than the write timeout of a master's own port.
const signInTimeout = 8 * time.Second

// OneTimeLinkConfig configures a [OneTimeLink]. All fields are required.
type OneTimeLinkConfig struct {
	Addr   string // the "host:port" at which the link is served
	APIURL string // the address of the web UI

	// Announce receives the first link, and the next link after each use.
	Announce func(link string)

	// SignIn returns the secret of a new sign-in.
	SignIn func(context.Context) (string, error)
}

// A OneTimeLink is an HTTP handler that exchanges the key in its URL for a sign-in, and redirects the browser to the web
// UI. The key exists only in memory, so an unused link stores nothing, and is worthless after a restart.
type OneTimeLink struct {
	cfg OneTimeLinkConfig

	mu  sync.Mutex // protects key
	key string     // empty during an exchange
}

// NewOneTimeLink returns the handler, and announces the first link.
func NewOneTimeLink(cfg OneTimeLinkConfig) *OneTimeLink {
	l := &OneTimeLink{cfg: cfg}
	l.renew()
	return l
}

// ServeHTTP implements [http.Handler]. A request without a key is redirected to the UI without a sign-in.
func (l *OneTimeLink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header())
	w.Header().Set("Cache-Control", "no-store")
	switch key := r.URL.Query().Get("key"); {
	case r.URL.Path != "/" || r.Method != http.MethodGet:
		http.Error(w, "the HTTP API and the web UI are at "+l.cfg.APIURL, http.StatusNotFound)
	case key == "":
		http.Redirect(w, r, l.cfg.APIURL+"/", http.StatusSeeOther)
	case !l.take(key):
		http.Error(w, `Each sign-in link works once. Open the master's newest link, or run "mw ui".`, http.StatusUnauthorized)
	default:
		l.exchange(w, r, key)
	}
}

func (l *OneTimeLink) exchange(w http.ResponseWriter, r *http.Request, key string) {
	ctx, cancel := context.WithTimeout(r.Context(), signInTimeout)
	defer cancel()
	secret, err := l.cfg.SignIn(ctx)
	if err != nil {
		l.set(key)
		http.Error(w, err.Error()+"; reload this page to try again", http.StatusServiceUnavailable)
		return
	}
	l.renew()
	http.Redirect(w, r, SignInLink(l.cfg.APIURL, secret), http.StatusSeeOther)
}

// take reports whether a key is the current key. If so, no key is valid until the next call of set.
func (l *OneTimeLink) take(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isValid := subtle.ConstantTimeCompare([]byte(key), []byte(l.key)) == 1
	if isValid {
		l.key = ""
	}
	return isValid
}

func (l *OneTimeLink) set(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.key = key
}

func (l *OneTimeLink) renew() {
	key := rand.Text()
	l.set(key)
	l.cfg.Announce("http://" + l.cfg.Addr + "/?key=" + key)
}
