package workflow

import "fmt"

// DependencyByNameError returns the refusal of a dependency of the form name=NAME. The source is the flag or field.
func DependencyByNameError(source, name string) error {
	return fmt.Errorf("%s: name=%.60s is not supported, because a name also selects the tasks of earlier runs: "+
		"give the tasks' IDs, give each task a key and write key=K, or submit the tasks as one workflow", source, name)
}
