package api

import (
	"encoding/json"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/security/auth"
)

// These checks need no token. They are also served under /v1.
const (
	HealthPath = "/healthz" // succeeds while the process serves requests
	ReadyPath  = "/readyz"  // succeeds if the master, active or not, reaches the queue on a quorum of servers
)

// The routes for diagnostics.
var (
	GetAuthority = Call[None, Authority]{
		Name: "getAuthority", Method: "GET", Path: "/v1/authority",
		Summary: "Get the cluster's current CA certificates, to follow a rotation",
	}
	// Diagnose responds with a dashboard.Diagnosis. Naming that type would link the doctor into the Go library.
	Diagnose = Call[None, json.RawMessage]{
		Name: "diagnose", Method: "GET", Path: "/v1/cluster/diagnosis", Role: auth.Viewer,
		Summary: "Run the checks of mw doctor on the master",
	}
	GetStoreHealth = Call[None, blobstore.StoreHealth]{
		Name: "getStoreHealth", Method: "GET", Path: "/v1/store/health", Role: auth.Viewer,
		Summary: "Get the blob store's state, last error and pending uploads",
	}
)

// An Authority holds the CA certificates that a master trusts.
type Authority struct {
	CA string `json:"ca" doc:"PEM certificates. Empty if the master does not use its access file's certificate."`
}
