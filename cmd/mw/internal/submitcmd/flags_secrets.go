package submitcmd

import (
	"cmp"
	"maps"
	"os"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/record/secret"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// readSecrets validates the --secret flags and stores them in spec and its hooks.
func readSecrets(c *cli.Context, spec *task.Spec) error {
	for _, text := range c.StringSlice("secret") {
		variable, name, renamed := strings.Cut(text, "=")
		if !renamed {
			name = variable
		}
		if err := cmp.Or(secret.CheckName(name), secret.CheckVariable(variable)); err != nil {
			return cmdline.Usagef(c, `--secret: %v; write --secret NAME or --secret VAR=NAME, and store the value with "mw secret set NAME"`, err)
		}
		if renamed && name != variable && name == os.Getenv(variable) {
			return cmdline.Usagef(c, `--secret %s=… needs the name of a secret, but got the value of $%[1]s; store the value with "mw secret set %[1]s"`, variable)
		}
		if _, ok := spec.Env[variable]; ok {
			return cmdline.Usagef(c, "--env and --secret both set the variable %s; remove one of them", variable)
		}
		if spec.Secrets == nil {
			spec.Secrets = make(map[string]string)
		}
		spec.Secrets[variable] = name
	}
	for _, hook := range []*task.Spec{spec.OnSuccess, spec.OnFailure} {
		if hook != nil {
			hook.Secrets = secret.ForHook(spec.Secrets, hook.Shell)
		}
	}
	return nil
}

// givenVariables returns a map whose keys are the variables that flags have set. These variables
// must not be copied from this shell, where they may hold a secret's value.
func givenVariables(spec *task.Spec) map[string]string {
	given := make(map[string]string)
	maps.Copy(given, spec.Env)
	maps.Copy(given, spec.Secrets)
	return given
}
