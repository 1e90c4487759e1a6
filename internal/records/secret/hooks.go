package secret

import "github.com/mwqueue/mw/internal/syntax/shellsyntax"

// ForHook returns those of a task's secrets whose variables a hook's command line mentions, or nil.
// A hook gets no other secrets, so that a failure hook still runs if one of them is missing.
func ForHook(secrets map[string]string, line string) (mentioned map[string]string) {
	if len(secrets) == 0 {
		return nil
	}
	for _, variable := range shellsyntax.Identifiers(line) {
		if name, ok := secrets[variable]; ok {
			if mentioned == nil {
				mentioned = make(map[string]string)
			}
			mentioned[variable] = name
		}
	}
	return mentioned
}
