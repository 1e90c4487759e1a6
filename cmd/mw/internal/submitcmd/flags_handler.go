package submitcmd

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// readHandler makes a spec call the handler of --handler: args are what that gets, as JSON.
func readHandler(c *cli.Context, spec *task.Spec, args []string) error {
	spec.Handler = strings.TrimSpace(c.String("handler"))
	switch {
	case spec.Handler == "":
		return cmdline.Usagef(c, "--handler (or MW_SUBMIT_HANDLER) is empty")
	case scriptOf(c) != nil:
		return cmdline.Usagef(c, "give --handler or --script, not both")
	case c.Bool("stdin"):
		return cmdline.Usagef(c, `--stdin is for commands: a handler gets what follows its name, as "$(cat FILE)"`)
	case len(args) == 0:
		return nil
	case len(args) == 1 && json.Valid([]byte(args[0])):
		spec.Payload = json.RawMessage(args[0])
		return nil
	case len(args) == 1 && args[0] == fromStdin: // see calls
		spec.Handler, spec.Shell = "", fromStdin
		return nil
	}
	if len(args) > 1 && json.Valid([]byte(args[0])) && strings.HasPrefix(args[1], "-") {
		return cmdline.Usagef(c, "%q comes after the arguments of the handler: flags go before them", args[1])
	}
	text, _ := json.Marshal(strings.Join(args, " "))
	return &cmdline.Failure{
		Err:  fmt.Errorf("%s is not JSON, which the arguments of a handler are", console.Abbreviate(strings.Join(args, " "), 60)),
		Code: cmdline.ExitUsage,
		Hint: fmt.Sprintf(`'{"width": 100}', or a text: '%s'`, console.Abbreviate(string(text), 60)),
	}
}

// calls makes specs call the handler whose commands are lines of JSON from stdin. It returns those before the
// first line that is something else, and what is wrong with that; or err.
func calls(handler string, specs []task.Spec, err error) ([]task.Spec, error) {
	for i, spec := range specs {
		if !json.Valid([]byte(spec.Shell)) {
			return specs[:i], &cmdline.Failure{Err: fmt.Errorf("%s is not JSON, which the arguments of a handler are", console.Abbreviate(spec.Shell, 60)), Code: cmdline.ExitUsage}
		}
		specs[i].Handler, specs[i].Payload, specs[i].Shell = handler, json.RawMessage(spec.Shell), ""
	}
	return specs, err
}
