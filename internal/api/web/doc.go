// Package web serves the web UI on a master's own port, where a one-time key replaces the token.
//
//	page, err := web.New(web.Config{Coordinator: service, Addr: m.Addr().String(), Tell: print})
//	m.ServePage(page)
//
// # Routes
//
//	/, /_ui/…   the UI from package webui, which the HTTP API serves too
//	/v1/…       the part of the HTTP API that inspects and controls existing tasks
//	/page/tree  one znode as JSON, for the UI's znode browser
//
// A standby master serves the same routes. Actions are written to ZooKeeper, where the active master
// picks them up.
//
// # Security
//
// The UI's URL contains a one-time key, which the server exchanges for a session cookie and then
// replaces. Cross-origin requests are rejected, even with a valid cookie. GET requests change nothing.
package web
