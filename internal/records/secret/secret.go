// Package secret defines the names, values and znode paths of secrets, and masks their values in output. It does no I/O.
//
// A shared secret is available to every task. A private secret belongs to one owner, and is
// available only to tasks for which package seal verifies that owner.
package secret

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// The top-level znodes of secrets.
const (
	SharedPath  = "/secrets"
	PrivatePath = "/private-secrets" // has one child per owner
	KeyPath     = "/seal-key"        // the key of package seal

	// The key pair for encrypted environments.
	EnvironmentKeyPath        = "/env-key"
	PrivateEnvironmentKeyPath = "/env-private-key"
)

// Limits.
const (
	MaxValue    = 32 << 10 // bytes
	MaxPerTask  = 32
	MaxPerScope = 1000 // the number of shared secrets, and of one owner's private secrets

	maxName = 128
)

// Dir returns the parent znode of an owner's private secrets, or of the shared secrets if owner is "".
func Dir(owner string) string {
	if owner == "" {
		return SharedPath
	}
	return PrivatePath + "/" + owner
}

// Path returns the znode of a secret. The owner of a shared secret is "".
func Path(owner, name string) string { return Dir(owner) + "/" + name }

// CheckName returns an error if name is not a valid secret name. The error does not quote the name,
// which may be a value that was given by mistake.
func CheckName(name string) error {
	isInvalid := func(r rune) bool { return !isWordChar(r) && r != '.' && r != '-' }
	if name == "" || len(name) > maxName || strings.ContainsFunc(name, isInvalid) || name[0] == '.' || name[0] == '-' {
		return fmt.Errorf("invalid secret name: use 1 to %d letters, digits and the characters _.- and do not start with . or -", maxName)
	}
	return nil
}

// CheckVariable returns an error if the environment variable cannot hold a secret.
func CheckVariable(name string) error {
	switch {
	case name == "" || len(name) > maxName || strings.ContainsFunc(name, func(r rune) bool { return !isWordChar(r) }) || '0' <= name[0] && name[0] <= '9':
		return fmt.Errorf("%.40q is not a valid environment variable name for a secret: use letters, digits and _", name)
	case strings.HasPrefix(name, "MW_") && name != "MW_TOKEN", name == "PWD", name == "TRACEPARENT":
		return fmt.Errorf("the environment variable %s is reserved, and cannot hold a secret", name)
	}
	return nil
}

func isWordChar(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '_'
}

// CheckValue returns an error if a value cannot be passed in an environment variable or be masked.
func CheckValue(value string) error {
	switch {
	case value == "":
		return errors.New("the value is empty")
	case len(value) > MaxValue:
		return fmt.Errorf("the value is larger than the limit of %d KiB", MaxValue>>10)
	case len(strings.TrimSpace(value)) < MinMaskedLength:
		return fmt.Errorf("the value is too short to be masked in output: it needs at least %d bytes", MinMaskedLength)
	case strings.ContainsRune(value, 0) || !utf8.ValidString(value):
		return errors.New("the value is not UTF-8 text: encode binary data, for example with base64")
	}
	return nil
}
