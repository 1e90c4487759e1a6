package array

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

type missingFieldError string

func (e missingFieldError) Error() string { return string(e) }

// IsMissingField reports whether [Fill] has failed because the element reads a field that its item lacks.
func IsMissingField(err error) bool {
	_, isMissing := errors.AsType[missingFieldError](err)
	return isMissing
}

// requiredFields returns the field variables without which a command must not run.
func requiredFields(s task.Spec) []string {
	mentionsField := func(text string) bool { return strings.Contains(text, shellsyntax.FieldPrefix) }
	switch {
	case s.Version < 2 && s.StepOf != "":
		return version1Fields(s.Shell)
	case s.Shell != "" && !s.RunsShell():
		return nil
	case !mentionsField(s.Shell) && !slices.ContainsFunc(s.Argv, mentionsField) && !bytes.Contains(s.Stdin, []byte(shellsyntax.FieldPrefix)):
		return nil
	}
	return shellsyntax.RequiredFields(s.Shell, shellsyntax.ArgvWords(s.Argv, string(s.Stdin)))
}

// checkFields returns an error if a filled spec lacks one of the required variables.
func checkFields(s task.Spec, required []string, item json.RawMessage) error {
	if s.EncryptedEnv != "" { // An encrypted environment may have any variable.
		return nil
	}
	for _, name := range required {
		if _, isSet := s.Env[name]; !isSet && s.Secrets[name] == "" {
			const format = "the command reads $%s, but %s; if the field is optional, write ${%[1]s:-}"
			return missingFieldError(fmt.Sprintf(format, name, lacksFieldText(item)))
		}
	}
	return nil
}

func lacksFieldText(item json.RawMessage) string {
	if item = bytes.TrimSpace(item); item[0] != '{' {
		return fmt.Sprintf("the item %.60s is not an object, so it has no such field", item)
	}
	return fmt.Sprintf("the item %.60s has no such field", item)
}

// plainReference matches a field's variable without an operator.
var plainReference = lazyregexp.New(`\$MW_FIELD_\w+|\$\{'*MW_FIELD_\w+\}`)

// version1Fields implements [requiredFields] for a step of a stored plan of version 1, in which one default makes a
// field optional in the whole command.
func version1Fields(command string) (names []string) {
	if !strings.Contains(command, shellsyntax.FieldPrefix) {
		return nil
	}
	code := shellsyntax.WithoutComments(command)
	for _, reference := range plainReference().FindAllString(code, -1) {
		name := strings.Trim(reference, "${'}")
		isOptional := strings.Contains(strings.ReplaceAll(command, "{''", "{"), "${"+name+":-")
		if !isOptional && !shellsyntax.Assigns(command, name) {
			names = append(names, name)
		}
	}
	return names
}
