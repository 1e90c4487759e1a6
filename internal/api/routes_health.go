package api

import (
	"github.com/mwqueue/mw/doctor"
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
	Diagnose = Call[None, Diagnosis]{
		Name: "diagnose", Method: "GET", Path: "/v1/cluster/diagnosis", Role: auth.Viewer,
		Summary: "Run the checks of mw doctor on the master",
	}
	GetStoreHealth = Call[None, blobstore.StoreHealth]{
		Name: "getStoreHealth", Method: "GET", Path: "/v1/store/health", Role: auth.Viewer,
		Summary: "Get the blob store's state, last error and pending uploads",
	}
)

// A Diagnosis is the JSON form of a [doctor.Report], which "mw doctor -o json" also prints.
type Diagnosis struct {
	Findings []doctor.Finding `json:"findings" doc:"The most urgent first."`
	Good     []doctor.Check   `json:"good" doc:"The checks that passed."`
	Unknown  []doctor.Check   `json:"unknown" doc:"The checks that could not run, or that need another role."`
}

// NewDiagnosis converts a report. No field of the result is nil.
func NewDiagnosis(r doctor.Report) Diagnosis {
	return Diagnosis{
		Findings: append([]doctor.Finding{}, r.Findings...),
		Good:     append([]doctor.Check{}, r.Good...),
		Unknown:  append([]doctor.Check{}, r.Unknown...),
	}
}

// An Authority holds the CA certificates that a master trusts.
type Authority struct {
	CA string `json:"ca" doc:"PEM certificates. Empty if the master does not use its access file's certificate."`
}
