package task

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/records/secret"
)

// usesSecrets reports whether the task or one of its hooks has secrets. Hooks count, because the
// task's worker submits them.
func (s *Spec) usesSecrets() bool {
	return s != nil && (len(s.Secrets) > 0 || s.OnSuccess.usesSecrets() || s.OnFailure.usesSecrets())
}

// MaxEncryptedEnv is the maximum length of [Spec].EncryptedEnv, in bytes.
const MaxEncryptedEnv = 256 << 10

func (s *Spec) validateSecrets() error {
	switch {
	case len(s.EncryptedEnv) > MaxEncryptedEnv:
		return fmt.Errorf("task: spec: encrypted_env has %d bytes, but at most %d are allowed", len(s.EncryptedEnv), MaxEncryptedEnv)
	case s.EncryptedEnv != "" && len(s.Argv) == 0 && s.Shell == "":
		return errors.New("task: spec: encrypted_env is only allowed for commands")
	}
	if len(s.Secrets) > secret.MaxPerTask {
		return fmt.Errorf("task: spec: the task has %d secrets, but at most %d are allowed", len(s.Secrets), secret.MaxPerTask)
	}
	for _, variable := range sortedNames(s.Secrets) {
		if err := cmp.Or(secret.CheckVariable(variable), secret.CheckName(s.Secrets[variable])); err != nil {
			return fmt.Errorf("task: spec: %w", err)
		}
		if _, ok := s.Env[variable]; ok {
			return fmt.Errorf("task: spec: the variable %s is set both in env and as a secret; remove it from env", variable)
		}
	}
	return nil
}

// withoutSeals returns a copy of the spec in which neither the task nor its hooks have a seal.
func (s Spec) withoutSeals() Spec {
	s.Seal = ""
	for _, hook := range []**Spec{&s.OnSuccess, &s.OnFailure} {
		if *hook != nil {
			*hook = new((*hook).withoutSeals())
		}
	}
	return s
}
