package submitcmd

import (
	"context"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// earlierParamsKey is the context key for the parameters of the run that a workflow file corrects.
type earlierParamsKey struct{}

// ReadCorrection reads the file of "mw resume --file" like "mw submit --file", and uploads its inputs. The given
// parameters override the file's defaults.
func ReadCorrection(c *cli.Context, client ops.Queue, params map[string]string) (*task.Spec, error) {
	c, err := withFlags(c, []taskfile.Value{{Field: "file", Texts: []string{c.String("file")}}, {Field: "param", Texts: c.StringSlice("param")}})
	if err != nil {
		return nil, err
	}
	c.Context = context.WithValue(c.Context, earlierParamsKey{}, params)
	w, err := readWorkflow(c)
	if err != nil {
		return nil, err
	}
	return &w.spec, w.complete(c, client)
}
