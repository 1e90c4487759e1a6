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

func FilesCommand() *cli.Command {
	return &cli.Command{
		Name:      "files",
		Usage:     "list or fetch the files that a command has left",
		UsageText: "mw files [flags] ID\n   mw files ID -C DIR",
		Description: `A command that has no --dir runs in a directory of its own. What it leaves there
is kept by its worker like its output. Lists those files; with -C it writes them
into DIR, with their permissions. Nothing is written outside DIR, and nothing at
all if one of the files is there already, unless --overwrite is given.

Examples:
   mw files 42
   mw files 42 -C .
   mw files --attempt 1 42          of an earlier attempt`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "directory", Aliases: []string{"C"}, Usage: "write the files into `DIR`, which is made if need be"},
			&cli.BoolFlag{Name: "overwrite", Usage: "replace files that are there already"},
			&cli.IntFlag{Name: "attempt", Usage: "those of attempt `N`", DefaultText: "the last that left any"},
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
			r, err := withFiles(t, c.Int("attempt"))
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

// withFiles returns the attempt with that number, or with 0 the last one that has left files.
func withFiles(t ops.Details, number int) (submit.Result, error) {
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
		return r, fmt.Errorf("%s has not ended: its files are there when it has", t.ID)
	case strings.Contains(r.Last.Error, "files not kept"):
		return r, fmt.Errorf("%s: %s", t.ID, r.Last.Error)
	}
	return r, fmt.Errorf("%s has left no files", t.ID)
}

func saveFiles(c *cli.Context, client ops.Queue, r submit.Result, dir string) error {
	n := 0
	err := client.SaveFiles(c.Context, r, dir, c.Bool("overwrite"), func(f submit.File, why error) {
		if why != nil {
			console.Notef("%s is left out: %v: %s", f.Path, why, f.Link)
			return
		}
		n++
	})
	if errors.Is(err, fs.ErrExist) {
		return cmdline.WithHint(err, "--overwrite replaces what is there")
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

// modeLikeLs writes a mode as ls does: links have a small l there.
func modeLikeLs(m fs.FileMode) string { return strings.Replace(m.String(), "L", "l", 1) }
