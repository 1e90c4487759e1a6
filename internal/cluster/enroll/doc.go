// Package enroll admits hosts to a cluster that "mw cluster" manages, renews their credentials, and plans a restore.
//
//	token, err := registry.CreateToken(ctx, enroll.Worker, time.Hour)   // on a server
//	grant, err := enroll.Join(ctx, token, addresses, request)           // on the new host
//	grant, err = enroll.Renew(ctx, file, addresses, renewal)            // every few seconds
//
// The [Registry] keeps the certificate authority, the hosts and the join tokens in znodes that only
// servers can read. Every server serves it over HTTPS, so no host is special.
//
// # Trust
//
// A join token contains the hash of the CA's certificate. A new host verifies the server against that
// hash before it sends the token's secret. The stored token determines the role that the host receives.
//
// Before its first request, a host generates and stores a secret of its own. That secret makes a
// repeated join idempotent, and authenticates renewals, even after the host's certificate has expired.
//
// A host deletes its credentials only if the registry has recorded its removal. After a restore, the
// registry may lack a host. That host keeps its credentials, and needs a join token to renew them.
//
// A temporary worker host is listed only while it exists. It departs with [Leave] or through [Registry.ExpireHosts],
// and its next renewal lists it again.
//
// A worker receives an access file. A server receives the authority and issues its own files, so that
// a cluster can start after all of its certificates have expired.
package enroll
