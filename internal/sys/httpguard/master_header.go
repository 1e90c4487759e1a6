package httpguard

import "net/http"

// MasterHeader, with the value "true", marks every response of a master. Clients take a response without it for a
// proxy's own page.
const MasterHeader = "Mw-Master"

// Mark adds [MasterHeader] to a response.
func Mark(h http.Header) { h.Set(MasterHeader, "true") }

// MarkAll adds [MasterHeader] to all responses of a handler.
func MarkAll(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Mark(w.Header())
		next.ServeHTTP(w, r)
	})
}
