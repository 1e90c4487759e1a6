package parent

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// A command receives its credential in these variables. MW_URL and MW_TOKEN would also redirect older clients,
// and clients that the command points at another cluster.
const (
	tokenVariable    = "MW_ATTEMPT_TOKEN"
	urlVariable      = "MW_ATTEMPT_URL"
	caVariable       = "MW_ATTEMPT_CA"
	pinVariable      = "MW_ATTEMPT_PIN"
	settingsVariable = "MW_ATTEMPT_SETTINGS"
)

// ConnectionVariables lists the variables with which a user selects a cluster or an identity.
var ConnectionVariables = []string{"MW_URL", "MW_TOKEN", "MW_SERVERS", "MW_ACCESS"}

// IsCredentialVariable reports whether [Credential.Environ] sets the variable.
func IsCredentialVariable(name string) bool {
	return slices.Contains([]string{tokenVariable, urlVariable, caVariable, pinVariable, settingsVariable}, name)
}

// Environ returns the variables that pass the credential to a command. The getenv function reads the command's
// other variables.
func (c Credential) Environ(getenv func(string) string) []string {
	return []string{
		tokenVariable + "=" + c.Token, urlVariable + "=" + c.URL, caVariable + "=" + c.CA, pinVariable + "=" + c.Pin,
		settingsVariable + "=" + settingsDigest(getenv),
	}
}

// CredentialIn returns the credential in a command's environment. It returns the zero Credential if the command
// has changed one of the [ConnectionVariables].
func CredentialIn(getenv func(string) string) Credential {
	if getenv(tokenVariable) == "" || getenv(settingsVariable) != settingsDigest(getenv) {
		return Credential{}
	}
	return Credential{Token: getenv(tokenVariable), URL: getenv(urlVariable), CA: getenv(caVariable), Pin: getenv(pinVariable)}
}

// settingsDigest must match the Python package's attempt_login.
func settingsDigest(getenv func(string) string) string {
	var text string
	for _, name := range ConnectionVariables {
		text += getenv(name) + "\n"
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
}
