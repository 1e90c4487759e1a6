package api

import (
	"net/http"

	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
)

// These routes manage single sign-on.
var (
	GetSSO = Call[None, sso.Settings]{
		Name: "getSSO", Method: "GET", Path: "/v1/sso", Role: auth.Admin,
		Summary: "Get the settings of single sign-on, without the client secret",
	}
	SetSSO = Call[Body[sso.Settings], None]{
		Name: "setSSO", Method: "PUT", Path: "/v1/sso", Role: auth.Admin,
		Summary: "Turn single sign-on on, or replace its settings",
	}
	DisableSSO = Call[None, None]{
		Name: "disableSSO", Method: "DELETE", Path: "/v1/sso", Role: auth.Admin, Writes: true,
		Summary: "Turn single sign-on off; existing tokens stay valid",
	}
)

// These routes sign a person in and out.
var (
	// Clients also use GetSignIn to recognize a master of 1.6.0 or later.
	GetSignIn = Call[None, SignInPage]{
		Name: "getSignIn", Method: "GET", Path: "/v1/sign-in", Public: true, Audience: ForUI,
		Summary: "Get the address at which people sign in",
	}
	StartSignIn = Call[Body[SignInStart], SignInFlow]{
		Name: "startSignIn", Method: "POST", Path: "/v1/sign-in/start", Public: true, Audience: ForUI, MaxBody: maxSignInBody,
		Summary: "Start a sign-in at the identity provider",
	}
	FinishSignIn = Call[Body[SignInResponse], SignedIn]{
		Name: "finishSignIn", Method: "POST", Path: "/v1/sign-in/finish", Public: true, Audience: ForUI, MaxBody: maxSignInBody, Once: true,
		Summary: "Exchange the identity provider's response for a token",
	}
	CreateSignIn = Call[None, NewToken]{
		Name: "createSignIn", Method: "POST", Path: "/v1/sign-ins", Role: auth.Viewer, Audience: ForCLI, Status: http.StatusCreated,
		Summary: "Get another secret of the caller's token, which is valid for up to 12 hours",
	}
	SignOut = Call[None, SignedOut]{
		Name: "signOut", Method: "POST", Path: "/v1/sign-out",
		Summary: "Revoke the caller's secret if it comes from a sign-in; tasks and schedules continue",
	}
)

const maxSignInBody = 16 << 10

// A SignInPage is where people use single sign-on.
type SignInPage struct {
	URL string `json:"url,omitempty"` // The web UI's address. Absent if single sign-on is off.
}

// A SignInStart is the request that starts a sign-in.
type SignInStart struct {
	Return string `json:"return"` // The view to open afterwards, such as "#/tasks".
}

// A SignInFlow is a sign-in in progress.
type SignInFlow struct {
	URL  string `json:"url"`  // The provider's page, which the browser must open.
	Flow string `json:"flow"` // A secret, which the browser must keep until the provider redirects it.
}

// A SignInResponse is the request that ends a sign-in.
type SignInResponse struct {
	Flow  string `json:"flow"`  // The secret from the start of the sign-in.
	Query string `json:"query"` // The query with which the provider has redirected the browser, without the question mark.
}

// SignedIn is the result of a sign-in.
type SignedIn struct {
	Token  string `json:"token"`  // A secret that is valid for 12 hours.
	Return string `json:"return"` // The view to open.
}

// SignedOut is the result of a sign-out.
type SignedOut struct {
	Revoked bool `json:"revoked"` // False if the secret is a token's own secret, which stays valid.
}
