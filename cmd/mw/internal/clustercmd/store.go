package clustercmd

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

// StoreCommand returns the "mw store" command.
func StoreCommand() *cli.Command {
	return &cli.Command{
		Name:      "store",
		Usage:     "manage the blob store for inputs and artifacts",
		UsageText: "mw store\n   mw store set [flags] DIR|s3://BUCKET/PREFIX\n   mw store gc\n   mw store verify\n   mw store adopt\n   mw store unset",
		Description: `The blob store holds the inputs of tasks (mw submit --input), and their output,
results and files (artifacts). Workers need no shared file system, and artifacts
outlive their workers. The first master creates a default store in its data
directory.

Without a subcommand, mw store prints the location, state, budget, and usage at
the last garbage collection. Masters collect garbage every 10 minutes.

Examples:
   mw store set /srv/mw-blobs
   mw store set --budget 2T s3://my-bucket/mw
   mw store set --endpoint https://s3.example.com s3://my-bucket/mw
   mw store gc`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "set", Usage: "set the store's location or budget", UsageText: "mw store set [flags] DIR|s3://BUCKET/PREFIX\n   mw store set --budget SIZE",
				Description: `The active master creates the store, and refuses a location that it cannot write
to. DIR is a path on that master's machine. Machines that do not have the
directory, or have no S3 credentials, transfer blobs through a master.

The blobs of the default store are copied to the new location. To keep the blobs
of any other store, copy the old location first.
A location is refused if the cluster's store is missing from it.`,
				Flags: append([]cli.Flag{
					&cli.StringFlag{Name: "budget", Usage: "accept no more blobs once the store holds `SIZE`, such as 500G; 0 means no limit", DefaultText: "100G"},
					&cli.BoolFlag{Name: "new", Usage: "create an empty store in place of a store that is lost"},
					&cli.StringFlag{Name: "endpoint", Usage: "use the S3 server at `URL`", DefaultText: "$AWS_ENDPOINT_URL, or Amazon S3"},
					&cli.StringFlag{Name: "region", Usage: "use the S3 region `NAME`", DefaultText: "$AWS_REGION, or the bucket's region"},
				}, cmdline.GlobalFlags()...),
				Action: setStore,
			},
			{
				Name: "gc", Usage: "run a garbage collection now", UsageText: "mw store gc [flags]",
				Description: "Deletes the blobs that no task or schedule refers to, and prints the usage.\nAn input is kept for at least an hour after it was last submitted. A blob that\nthe cluster has no record of is kept for 7 days.",
				Flags:       cmdline.GlobalFlags(),
				Action: connect.ListAction(func(c *cli.Context, client ops.Queue) error {
					info, err := client.CollectGarbage(c.Context)
					if err != nil {
						return err
					}
					console.Notef("freed %s", console.FormatBytes(info.Freed))
					return printStore(c, client, info)
				}),
			},
			storeVerifyCommand(),
			storeAdoptCommand(),
			{
				Name: "unset", Usage: "stop using the store", UsageText: "mw store unset [flags]",
				Description: "Tasks with inputs then fail, and new output stays on the workers. No blob is\ndeleted, so setting the same location again restores access.",
				Flags:       cmdline.GlobalFlags(),
				Action: connect.ListAction(func(c *cli.Context, client ops.Queue) error {
					return changeStore(c, client, blobstore.Change{Location: &blobstore.Location{}})
				}),
			},
		},
		Action: connect.ListAction(func(c *cli.Context, client ops.Queue) error {
			info, err := client.BlobStore(c.Context)
			if err != nil {
				return err
			}
			if info.URL == "" {
				console.Notef("%v", blobstore.ErrNoStore)
			}
			return printStore(c, client, info)
		}),
	}
}

func setStore(c *cli.Context) error {
	change, err := parseStoreChange(c)
	if err := cmp.Or(err, cmdline.CheckOutput(c)); err != nil {
		return err
	}
	return connect.WithClient(c, func(client ops.Queue) error { return changeStore(c, client, change) })
}

func parseStoreChange(c *cli.Context) (change blobstore.Change, err error) {
	if c.IsSet("budget") {
		change.Budget = new(int64)
		if *change.Budget, err = cmdline.SizeFlag(c, "budget"); err != nil {
			return change, err
		}
	}
	l := blobstore.Location{URL: c.Args().First(), Endpoint: c.String("endpoint"), Region: c.String("region")}
	switch {
	case c.NArg() > 1:
		return change, cmdline.Usagef(c, "set takes one location, got extra argument %q", c.Args().Get(1))
	case c.NArg() == 0 && change.Budget != nil && !c.Bool("new") && l == blobstore.Location{}:
		return change, nil
	case l.URL == "":
		return change, cmdline.Usagef(c, "set needs a location: a directory, or s3://BUCKET/PREFIX")
	case strings.Contains(l.URL, "://"):
		l.URL, l.Endpoint = strings.TrimSuffix(l.URL, "/"), cmp.Or(l.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	default:
		if l.URL, err = filepath.Abs(l.URL); err != nil {
			return change, err
		}
	}
	if err := l.Check(); err != nil {
		return change, cmdline.Usagef(c, "%v", err)
	}
	change.Location, change.New = &l, c.Bool("new")
	return change, nil
}

func changeStore(c *cli.Context, client ops.Queue, change blobstore.Change) error {
	before, err := client.BlobStore(c.Context)
	if err != nil {
		return err
	}
	info, err := client.ConfigureStore(c.Context, change)
	if err != nil {
		return err
	}
	if before.URL != "" && info.URL != "" && before.ID != info.ID {
		console.Notef("the cluster uses a different store, %s/%s", info.URL, info.ID)
	}
	switch {
	case before.URL == "" || before.URL == info.URL && before.ID == info.ID:
	case info.URL != "" && before.ID == info.ID:
		console.Notef(`the store has moved; once "mw store verify" succeeds, you can delete %s/%s`, before.URL, before.ID)
	default:
		console.Notef("the existing blobs were not moved or deleted; the previous store is %s/%s", before.URL, before.ID)
	}
	return printStore(c, client, info)
}

func printStore(c *cli.Context, client ops.Queue, info ops.StoreInfo) error {
	var rows []ops.StoreInfo
	var health blobstore.StoreHealth
	if info.URL != "" {
		rows, health = append(rows, info), reportHealth(c, client, info)
	}
	if info.Unknown > 0 {
		console.Notef("the cluster has no record of %s of blobs; they are deleted 7 days after they were found", console.FormatBytes(info.Unknown))
	}
	return cmdline.Listing[ops.StoreInfo]{
		Rows:   rows,
		Header: []string{"LOCATION", "BUDGET", "USED", "BLOBS", "MEASURED", "STATE"},
		Cells: func(s ops.StoreInfo) []string {
			budget := "none"
			if s.Budget > 0 {
				budget = console.FormatBytes(s.Budget)
			}
			if s.Measured.IsZero() {
				return []string{s.URL, budget, "?", "?", "never", health.State}
			}
			age := console.FormatAge(s.Measured, time.Now()) + " ago"
			return []string{s.URL, budget, console.FormatBytes(s.Bytes), strconv.FormatInt(s.Blobs, 10), age, health.State}
		},
		ID:   func(s ops.StoreInfo) string { return s.URL },
		JSON: func(s ops.StoreInfo) any { return storeJSON{s, health} },
	}.Print(c)
}
