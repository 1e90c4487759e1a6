package parent

import "context"

// A Credential lets a running attempt use the HTTP API as its task's owner.
type Credential struct {
	Token string
	URL   string // the masters' addresses, separated by commas
	CA    string // PEM certificates to trust in addition to the system's CAs
	Pin   string // the masters' own PEM certificates, if their http URLs also accept TLS

	// Cluster identifies the connection settings of the attempt's worker. A client with other settings
	// must not use the credential.
	Cluster string
}

type credentialKey struct{}

// WithCredential returns a context that carries the credential.
func WithCredential(ctx context.Context, c Credential) context.Context {
	return context.WithValue(ctx, credentialKey{}, c)
}

// CredentialFrom returns the credential in ctx, or the zero Credential.
func CredentialFrom(ctx context.Context) Credential {
	c, _ := ctx.Value(credentialKey{}).(Credential)
	return c
}
