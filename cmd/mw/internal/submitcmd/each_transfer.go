package submitcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// applyTransfer makes the command of an array with --transfer refer to the uploaded copies of its values.
// If every copy has the path of its original, the spec stays as it is, and keeps the digest of its idempotency key.
func applyTransfer(c *cli.Context, spec *task.Spec, blocks [][]byte) error {
	if !c.Bool("transfer") {
		return nil
	}
	return forEachElement(*spec.Array, submit.Elements{Values: blocks}, func(_ int, value json.RawMessage) error {
		_, paths, _ := array.Columns(value) // values.Pack has encoded the value
		if slices.Contains(paths, "") {
			return cmdline.Usagef(c, "--transfer: a value is empty, but every value must be a file or a directory")
		}
		if !slices.ContainsFunc(paths, func(p string) bool { return records.TransferPath(p) != p }) {
			return nil
		}
		spec.Inputs = cmp.Or(spec.Inputs, &task.Inputs{})
		spec.Inputs.Transfer = true
		return checkCopiesApart(paths)
	})
}

// checkCopiesApart returns an error if the copy of one of an element's paths would replace or change the copy of
// another, as for etc/hosts and /etc/hosts.
func checkCopiesApart(paths []string) error {
	copyOf := func(local string) string { return path.Clean(records.TransferPath(local)) }
	originals := make(map[string]string, len(paths))
	for _, local := range paths {
		originals[copyOf(local)] = local
	}
	for _, inner := range paths {
		name := copyOf(inner)
		for dir, below := name, ""; ; dir, below = path.Dir(dir), "/"+path.Base(dir)+below {
			outer, found := originals[dir]
			if found && isOtherFile(inner, outer+below) {
				return &cmdline.Failure{
					Err:  fmt.Errorf("--transfer: the copies of %s and %s would overlap at %s", outer, inner, name),
					Code: cmdline.ExitUsage, Hint: "give both as absolute paths",
				}
			}
			if dir == "." {
				break
			}
		}
	}
	return nil
}

// isOtherFile reports whether a file exists, and the other path does not lead to it.
func isOtherFile(file, other string) bool {
	info, err := os.Stat(file)
	otherInfo, otherErr := os.Stat(other)
	return err == nil && (otherErr != nil || !os.SameFile(info, otherInfo))
}
