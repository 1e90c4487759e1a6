package submitcmd

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// programOf returns the first program of the spec's command, or "" if the spec has no command.
func programOf(spec task.Spec) string {
	if len(spec.Argv) > 0 {
		return spec.Argv[0]
	}
	if calls := shellsyntax.Calls(spec.Shell); len(calls) > 0 {
		return calls[0][0]
	}
	return ""
}

// identifyDirectory makes workers refuse the task if they do not share a working directory that was derived from
// the current directory. A path that the user typed refers to the worker's own file system.
func identifyDirectory(c *cli.Context, spec *task.Spec) {
	if spec.Dir != "" && spec.Handler == "" && !c.IsSet("dir") && !filepath.IsAbs(c.String("workdir")) {
		spec.DirID = filetree.DirID(spec.Dir)
	}
}

// isWorkflowFile reports whether name is a local YAML or JSON file that is not executable.
func isWorkflowFile(name string) bool {
	if !hasWorkflowExtension(name) {
		return false
	}
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 == 0
}

func hasWorkflowExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}
