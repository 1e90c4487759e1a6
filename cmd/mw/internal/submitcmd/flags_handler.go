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

// readHandler stores the handler named by --handler in spec. The args parameter holds the handler's
// JSON payload, if any.
func readHandler(c *cli.Context, spec *task.Spec, args []string) error {
	spec.Handler = strings.TrimSpace(c.String("handler"))
	switch {
	case spec.Handler == "":
		return cmdline.Usagef(c, "--handler (or MW_SUBMIT_HANDLER) is empty")
	case scriptOf(c) != nil:
		return cmdline.Usagef(c, "give --handler or --script, not both")
	case c.Bool("stdin"):
		return cmdline.Usagef(c, `--stdin cannot be used with --handler; pass the input as the JSON argument instead, as in "$(cat FILE)"`)
	case len(args) == 0:
		return nil
	case len(args) == 1 && json.Valid([]byte(args[0])):
		spec.Payload = json.RawMessage(args[0])
		return nil
	case len(args) == 1 && args[0] == fromStdin: // toHandlerCalls later turns each line of stdin into a handler call.
		spec.Handler, spec.Shell = "", fromStdin
		return nil
	}
	if len(args) > 1 && json.Valid([]byte(args[0])) && strings.HasPrefix(args[1], "-") {
		return cmdline.Usagef(c, "%q comes after the handler's argument; put flags before the argument", args[1])
	}
	text, _ := json.Marshal(strings.Join(args, " "))
	return &cmdline.Failure{
		Err:  fmt.Errorf("the handler's argument must be JSON, got %s", console.Abbreviate(strings.Join(args, " "), 60)),
		Code: cmdline.ExitUsage,
		Hint: fmt.Sprintf(`pass an object such as '{"width": 100}', or a JSON string: '%s'`, console.Abbreviate(string(text), 60)),
	}
}

// toHandlerCalls turns lines of stdin into calls of the given handler. Each input spec holds one
// line of JSON in its Shell field. At the first invalid line, toHandlerCalls returns the preceding
// specs and a usage error. Otherwise it returns all specs, and the err parameter unchanged.
func toHandlerCalls(handler string, specs []task.Spec, err error) ([]task.Spec, error) {
	for i, spec := range specs {
		if !json.Valid([]byte(spec.Shell)) {
			return specs[:i], &cmdline.Failure{Err: fmt.Errorf("the handler's argument must be JSON, got %s", console.Abbreviate(spec.Shell, 60)), Code: cmdline.ExitUsage}
		}
		specs[i].Handler, specs[i].Payload, specs[i].Shell = handler, json.RawMessage(spec.Shell), ""
	}
	return specs, err
}
