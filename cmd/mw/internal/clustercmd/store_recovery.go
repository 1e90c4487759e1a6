package clustercmd

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

func storeVerifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "list missing and damaged blobs with their tasks", UsageText: "mw store verify [flags]",
		Description: `Reads every blob that a task or schedule refers to, and checks its hash. It
changes nothing. The exit code is 0 only if all blobs are intact.`,
		Flags:  cmdline.GlobalFlags(),
		Action: connect.ListAction(verifyStore),
	}
}

func verifyStore(c *cli.Context, client ops.Queue) error {
	faults, total, err := client.VerifyStore(c.Context)
	if err != nil {
		return err
	}
	referrer := func(f blobstore.Fault) string { return cmp.Or(string(f.Task), "schedule:"+f.Schedule) }
	err = cmdline.Listing[blobstore.Fault]{
		Rows:   faults,
		Header: []string{"TASK", "PROBLEM", "CONTENT", "BLOB"},
		Cells: func(f blobstore.Fault) []string {
			return []string{referrer(f), f.Problem, cmp.Or(f.Label, f.Content), f.Key}
		},
		ID: referrer,
	}.Print(c)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(faults, func(f blobstore.Fault) bool { return f.Problem != blobstore.ProblemPending }) {
		return errors.New("blobs are missing or damaged; copy them from a backup, or submit their tasks again")
	}
	if len(faults) > 0 {
		return errors.New("workers have not uploaded all blobs yet; try again later")
	}
	console.Notef("all blobs are intact: %d checked, %s", total.Blobs, console.FormatBytes(total.Bytes))
	return nil
}

func storeAdoptCommand() *cli.Command {
	return &cli.Command{
		Name: "adopt", Usage: "hand the store over to this cluster after a restore", UsageText: "mw store adopt [flags]",
		Description: `A restored or copied cluster deletes no blobs, because the original may still
need them. This command makes it the only cluster that collects garbage in the
store. Blobs that it has no record of are deleted after 7 days.

Run it once the original cluster is retired, and never in a drill. Also run
it after you have restored the store's directory from a backup.`,
		Flags: cmdline.GlobalFlags(),
		Action: connect.ListAction(func(c *cli.Context, client ops.Queue) error {
			info, err := client.AdoptStore(c.Context)
			if err != nil {
				return err
			}
			return printStore(c, client, info)
		}),
	}
}
