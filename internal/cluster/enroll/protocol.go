package enroll

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// All routes take a POST with a JSON request, and return a [Grant]. An error is plain text, with the
// status 403 for a [Refusal], 409 for [ErrUnknown], 410 for [ErrRemoved], 412 for a [NameInUse], and 503 if
// another server may succeed.
const (
	joinRoute  = "/v1/join"
	renewRoute = "/v1/renew"
	leaveRoute = "/v1/leave"
)

// detailHeader refines the status of an error.
const (
	detailHeader   = "Mw-Detail"
	detailNameBusy = "name-busy" // the [Refusal] is a [NameBusy]
	detailRevoked  = "revoked"   // [ErrUnknown] is [ErrRevoked]
)

const minSecretLength = 26

// A JoinRequest asks to add a host, or to replace the host of the same name.
type JoinRequest struct {
	Name    string `json:"name"`
	Role    Role   `json:"role"`
	Address string `json:"address"`
	Secret  string `json:"secret"` // chosen by the host

	Temporary bool `json:"temporary,omitempty"`

	TokenID     string `json:"token_id"`
	TokenSecret string `json:"token_secret"`

	// KeepsOthers asks for a [NameInUse] instead of replacing another host.
	KeepsOthers bool `json:"keeps_others,omitempty"`
}

func (q JoinRequest) check() error {
	names := []string{q.Name, q.Address, q.TokenID}
	if q.Role.Check() != nil || len(q.Secret) < minSecretLength || slices.ContainsFunc(names, isInvalidName) {
		return refusef("the join request has an invalid name, role, address or secret")
	}
	return nil
}

// A Renewal asks for a new grant, unless Revision is current.
type Renewal struct {
	Name     string `json:"name"`
	Secret   string `json:"secret"`
	Revision string `json:"revision"`
	CAHash   string `json:"ca"`

	RunsWorker bool   `json:"runs_worker,omitempty"`
	Address    string `json:"address,omitempty"` // the local address of the connection; [Renew] sets it

	// Temporary is repeated in every renewal, because the operator can change it.
	Temporary bool `json:"temporary,omitempty"`

	certificate *x509.Certificate // the certificate that the host has presented, or nil
}

var (
	// ErrUnknown means that the cluster has no record of the host or of its removal. The host keeps its credentials.
	ErrUnknown = errors.New(`the cluster has no record of this host, for example after a restore or a rotation; ` +
		`to renew its certificate, repeat "mw cluster join" with a new token`)

	// ErrRevoked is the case of [ErrUnknown] in which a rotation has revoked the host's certificate, or is going to.
	ErrRevoked error = revokedError{}

	// ErrRemoved means that the cluster has recorded the host's removal.
	ErrRemoved = errors.New("this host was removed from the cluster, or replaced by a host of the same name")

	// ErrUnreachable means that no server has answered. The request can be repeated.
	ErrUnreachable = errors.New("no server of the cluster is available")
)

type revokedError struct{}

func (revokedError) Error() string {
	return `this host was absent during a rotation of the authority, and cannot renew its certificate; ` +
		`repeat "mw cluster join" with a new token`
}

func (revokedError) Unwrap() error { return ErrUnknown }

// A Refusal is an error that repeating the request does not fix, unless it is a [NameBusy].
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refusef(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// A NameInUse describes the host that a request would replace without [JoinRequest].KeepsOthers.
type NameInUse struct{ Refusal }

func (n NameInUse) Unwrap() error { return n.Refusal }

// A NameBusy means that a temporary host's worker is registered under the requested name. The registration of a
// vanished host lasts until its session expires, so a later request may succeed.
type NameBusy struct{ Refusal }

func (n NameBusy) Unwrap() error { return n.Refusal }
