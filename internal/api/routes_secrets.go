package api

import (
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
)

// These routes manage secrets. No route returns a value.
var (
	ListSecrets = Call[None, Secrets]{
		Name: "listSecrets", Method: "GET", Path: "/v1/secrets", Role: auth.User,
		Summary: "List the caller's private secrets and the shared secrets, without their values",
	}
	ListAllSecrets = Call[None, Secrets]{
		Name: "listAllSecrets", Method: "GET", Path: "/v1/cluster/secrets", Role: auth.Admin,
		Summary: "List the shared secrets and every owner's private secrets, without their values",
	}
	SetSecret = Call[Named[SecretValue], None]{
		Name: "setSecret", Method: "PUT", Path: "/v1/secrets/{name}", Role: auth.User,
		Summary: "Create or replace a private secret of the caller",
	}
	RemoveSecret = Call[Name, None]{
		Name: "removeSecret", Method: "DELETE", Path: "/v1/secrets/{name}", Role: auth.User, Once: true, Removed: "no_secret",
		Summary: "Remove a private secret of the caller",
	}
	SetSharedSecret = Call[Named[SecretValue], None]{
		Name: "setSharedSecret", Method: "PUT", Path: "/v1/shared-secrets/{name}", Role: auth.Admin,
		Summary: "Create or replace a secret that every task can use",
	}
	RemoveSharedSecret = Call[Name, None]{
		Name: "removeSharedSecret", Method: "DELETE", Path: "/v1/shared-secrets/{name}", Role: auth.Admin, Once: true, Removed: "no_secret",
		Summary: "Remove a shared secret",
	}
	GetEnvironmentKey = Call[None, EnvironmentKey]{
		Name: "getEnvironmentKey", Method: "GET", Path: "/v1/environment-key", Role: auth.User, Audience: ForCLI,
		Summary: "Get the public key that encrypts the field encrypted_env of a spec",
	}
)

// An EnvironmentKey is the cluster's public key for encrypted environments.
type EnvironmentKey struct {
	PublicKey []byte `json:"public_key" doc:"An X25519 key."`
}

// Secrets lists secrets.
type Secrets struct {
	Secrets []submit.Secret `json:"secrets"` // The secrets, without their values.
}

// A SecretValue is the new value of a secret.
type SecretValue struct {
	Value string `json:"value" doc:"Text of 4 bytes to 32 KiB."`
}
