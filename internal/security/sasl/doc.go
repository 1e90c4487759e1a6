// Package sasl implements the coordination server's SASL authentication: the mechanism DIGEST-MD5, and the JAAS
// files that list its users.
package sasl
