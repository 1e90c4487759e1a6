// Package certs loads TLS certificates from PEM files, reloads them when the files change, and
// converts certificate subjects to the names used in x509 ACLs.
// This package is part of mw's implementation, and may change in any release.
//
//	r, err := certs.Open(certs.Files{Cert: "s.pem", Key: "s.pem", CA: "ca.pem"}, &tls.Config{}, log)
//	if err != nil {
//		return err
//	}
//	conn := tls.Server(nc, r.Server())
//
// A server uses a [Reloader], which checks the files when a client connects. A client calls
// [ReadKeyPair] and [ReadCAs] for each connection. The package starts no goroutines.
package certs
