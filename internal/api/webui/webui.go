// Package webui holds the web UI's browser code and serves it. The UI is a client of the HTTP API, so
// this package reads no cluster data.
//
// The directory assets has plain ES modules and needs no build step. The file app.js maps URLs to the
// modules in assets/views. The libraries in assets/vendor are copies from npm; vendor.sh updates them.
//
// # URLs
//
// The page refers to its files and to the API by relative URLs, and keeps the current view in the URL's
// fragment. It therefore works under any path prefix.
//
// # Security
//
// The content security policy allows only the embedded files, and forbids turning strings into markup.
// Names, output and results therefore stay text. The page keeps its token in the browser's local storage,
// which other ports of the same host cannot read.
package webui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"
)

//go:embed assets
var assets embed.FS

// ContentSecurityPolicy allows resources from the page's own server only. It forbids inline scripts
// and styles, converting strings to markup, and framing by other pages.
const ContentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// assetPrefix precedes the name of each file in a URL.
const assetPrefix = "/_ui/"

// mediaTypes does not depend on the machine's mime.types file.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
	".txt":  "text/plain; charset=utf-8",
}

// Serve responds to a request for the page or one of its files, under any path prefix. Every path that
// ends in a slash is the page. For other requests, Serve does nothing and returns false.
func Serve(w http.ResponseWriter, r *http.Request) bool {
	_, name, isAsset := strings.Cut(r.URL.Path, assetPrefix)
	if !isAsset && strings.HasSuffix(r.URL.Path, "/") {
		name = "index.html"
	}
	data, err := assets.ReadFile("assets/" + name)
	if err != nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	setHeaders(w.Header())
	sum := sha256.Sum256(data)
	w.Header().Set("Content-Type", mediaTypes[path.Ext(name)])
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum[:12]))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	return true
}

// setHeaders sets the security headers of a page.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", ContentSecurityPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
}

// SignInLink returns a link that signs in to the UI of the API at the given URL. The token is in the
// fragment, so browsers do not send it to proxies.
func SignInLink(apiURL, token string) string {
	return strings.TrimSuffix(strings.TrimRight(strings.TrimSpace(apiURL), "/"), "/v1") + "/#token=" + url.QueryEscape(token)
}

// TerminalLink returns the view of the UI at the given URL that signs a person in, and shows the token for "mw login".
func TerminalLink(pageURL string) string { return pageURL + "#/login" }
