package taskcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// FilesCommand returns the "mw files" command.
func FilesCommand() *cli.Command {
	return &cli.Command{
		Name:      "files",
		Usage:     "list or download the files (artifacts) that a task created",
		UsageText: "mw files [flags] ID\n   mw files ID -C DIR",
		Description: `A task without --dir runs in a scratch directory. The worker keeps the files
left in that directory (artifacts) along with the task's output.

mw files lists these files. With -C, it downloads them into DIR and preserves
their permissions. It never writes outside DIR. If any of the files already
exists, nothing is written unless you pass --overwrite.

Examples:
   mw files 42
   mw files 42 -C .
   mw files --attempt 1 42          list the files of an earlier attempt`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "directory", Aliases: []string{"C"}, Usage: "download the files into `DIR`, creating it if necessary"},
			&cli.BoolFlag{Name: "overwrite", Usage: "overwrite existing files"},
			&cli.IntFlag{Name: "attempt", Usage: "use the files of attempt `N`", DefaultText: "the last attempt that has files"},
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			if args := cmdline.FlagsFirst(c); args != nil {
				return c.Command.Run(c.Lineage()[1], args...)
			}
			if n := c.Int("attempt"); n < 1 && c.IsSet("attempt") {
				return cmdline.Usagef(c, "--attempt is %d, must be at least 1", n)
			}
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			ids, client, err := openTasks(c, 1)
			if err != nil {
				return err
			}
			defer client.Close()
			t, err := client.Describe(c.Context, ids[0], ops.Lookups{})
			if err != nil {
				return err
			}
			r, err := attemptWithFiles(t, c.Int("attempt"))
			if err != nil {
				return err
			}
			if dir := c.String("directory"); dir != "" {
				return saveFiles(c, client, r, dir)
			}
			var files []submit.File
			err = client.Files(c.Context, r, func(f submit.File) error {
				if !f.Mode.IsDir() {
					files = append(files, f)
				}
				return nil
			})
			if err != nil {
				return err
			}
			return fileListing(files).Print(c)
		},
	}
}

// attemptWithFiles returns the attempt with the given number, and fails if that attempt has no
// output files. For number 0, it returns the last attempt that has output files.
func attemptWithFiles(t ops.Details, number int) (submit.Result, error) {
	r := submit.Result{ID: t.ID, Ended: t.Ended}
	for _, a := range t.Runs {
		if a.Number == number || number == 0 && (a.Files > 0 || r.Attempts == 0) {
			r.Attempts, r.Last = a.Number, a.Attempt
		}
	}
	switch {
	case r.Last.Files > 0:
		return r, nil
	case t.Ended.IsZero():
		return r, fmt.Errorf("%s has not finished; its files are available once it finishes", t.ID)
	case strings.Contains(r.Last.Error, "files not kept"):
		return r, fmt.Errorf("%s: %s", t.ID, r.Last.Error)
	}
	return r, fmt.Errorf("%s has no files", t.ID)
}

func saveFiles(c *cli.Context, client ops.Queue, r submit.Result, dir string) error {
	n := 0
	err := client.SaveFiles(c.Context, r, dir, c.Bool("overwrite"), func(f submit.File, why error) {
		if why != nil {
			console.Notef("skipped %s: %v: %s", f.Path, why, f.Link)
			return
		}
		n++
	})
	if errors.Is(err, fs.ErrExist) {
		return cmdline.WithHint(err, "use --overwrite to replace existing files")
	}
	if err == nil {
		console.Notef("%s written to %s", view.FileCountText(n), dir)
	}
	return err
}

func fileListing(files []submit.File) cmdline.Listing[submit.File] {
	now := time.Now()
	return cmdline.Listing[submit.File]{
		Rows:   files,
		Header: []string{"MODE", "SIZE", "AGE", "FILE"},
		Cells: func(f submit.File) []string {
			name := f.Path
			if f.Link != "" {
				name += " -> " + f.Link
			}
			return []string{modeLikeLs(f.Mode), fmt.Sprint(f.Size), console.FormatAge(f.Modified, now), name}
		},
		ID: func(f submit.File) string { return f.Path },
		JSON: func(f submit.File) any {
			return struct {
				Path     string    `json:"path"`
				Size     int64     `json:"size"`
				Mode     string    `json:"mode"`
				Modified time.Time `json:"modified"`
				Link     string    `json:"link,omitempty"`
			}{f.Path, f.Size, modeLikeLs(f.Mode), f.Modified.UTC(), f.Link}
		},
	}
}

// modeLikeLs formats a file mode as ls does, with a lowercase l for symbolic links.
func modeLikeLs(m fs.FileMode) string { return strings.Replace(m.String(), "L", "l", 1) }
