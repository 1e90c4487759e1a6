package submitcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// scratchFlag returns the name of a flag that requires a scratch directory, or "".
func scratchFlag(c *cli.Context) string {
	switch {
	case c.Bool("transfer"):
		return "transfer"
	case len(c.StringSlice("input")) > 0:
		return "input"
	case c.Bool("inherit-files"):
		return "inherit-files"
	case c.IsSet("fetch"):
		return "fetch"
	case len(c.StringSlice("outputs")) > 0:
		return "outputs"
	}
	return ""
}

// usesScratch reports whether the flags prevent an implied --here.
func usesScratch(c *cli.Context) bool { return c.Bool("scratch") || scratchFlag(c) != "" }

// uploadedPaths returns the paths of --input and --transfer.
func uploadedPaths(c *cli.Context) []string {
	if c.Bool("transfer") {
		return append(slices.Clone(c.StringSlice("input")), "{}")
	}
	return c.StringSlice("input")
}

// readInputs validates the input flags. It reads no files; see [uploader.upload].
func readInputs(c *cli.Context, spec *task.Spec) error {
	switch flag := scratchFlag(c); {
	case flag == "":
		return nil
	case spec.Dir != "":
		return cmdline.Usagef(c, "--%s needs a scratch directory, so it cannot be used with --here or --dir", flag)
	case c.IsSet("handler"):
		return cmdline.Usagef(c, "--%s applies to commands and cannot be used with --handler", flag)
	case slices.Contains(c.StringSlice("input"), "") || c.IsSet("fetch") && c.String("fetch") == "":
		return cmdline.Usagef(c, "--input and --fetch need a path, got an empty string")
	case c.IsSet("fetch") && (c.Bool("detach") || spec.Shell == fromStdin):
		return cmdline.Usagef(c, `--fetch cannot be used with --detach or with - (one task per line); use "mw files ID -C DIR" afterward`)
	}
	if spec.Inputs != nil {
		spec.Inputs.Metadata = true
	}
	return checkFetchDir(c)
}

func checkFetchDir(c *cli.Context) error {
	if info, err := os.Stat(c.String("fetch")); err == nil && !info.IsDir() {
		return cmdline.Usagef(c, "--fetch: %s is not a directory", c.String("fetch"))
	}
	return nil
}

// An uploader uploads the inputs of one or more tasks.
type uploader struct {
	client  ops.Queue
	blobs   *ops.Uploader
	scanner blobstore.InputScanner
	store   *ops.StoreInfo      // nil until the first input
	stored  map[blob.Ref]string // the namespace of each input that has been uploaded

	hashOnly bool // paths get their digests, but are not uploaded

	isRecurring bool // a repair compares the runs with their schedule, so the local paths are not recorded
}

func newUploader(client ops.Queue, allowsUnusable bool) *uploader {
	return &uploader{client: client, blobs: ops.NewUploader(client), scanner: blobstore.InputScanner{AllowsUnusable: allowsUnusable}}
}

// uploadInputs uploads the inputs of a single task, array or schedule, and refers to them in spec.
func uploadInputs(c *cli.Context, client ops.Queue, spec *task.Spec, e submit.Elements) error {
	if err := checkInheritance(c, *spec, nil); err != nil {
		return err
	}
	u := newUploader(client, c.Bool("scratch"))
	defer u.blobs.Close()
	if err := u.upload(c, spec, e); err != nil {
		return err
	}
	if path := c.String("script"); scriptOf(c) != nil && isLastingFile(path) {
		if spec.Uploads = cmp.Or(spec.Uploads, uploadsOf(c, nil, false)); spec.Uploads != nil {
			spec.Uploads.Script = task.Tail(path)
		}
	}
	return nil
}

// uploadInputs uploads the inputs of the workflow's steps, and refers to them in its plan.
func (w *workflowFile) uploadInputs(c *cli.Context, client ops.Queue) error {
	u := newUploader(client, c.Bool("scratch"))
	defer u.blobs.Close()
	u.hashOnly, u.isRecurring = w.hashOnly, w.isRecurring
	for i, t := range w.tasks {
		step := &w.spec.Workflow.Plan[i]
		err := checkInheritance(t.flags, step.Spec, step.After)
		if err == nil {
			err = u.upload(t.flags, &step.Spec, t.elements)
		}
		if err != nil {
			return fileError(c, w.name, t.Task, err)
		}
		if record := step.Spec.Uploads; record != nil {
			w.spec.Uploads = &task.Uploads{Dir: record.Dir}
		}
	}
	return nil
}

// checkInheritance checks that a task with --inherit-files has suitable dependencies.
func checkInheritance(c *cli.Context, spec task.Spec, steps []task.StepAfter) error {
	switch {
	case spec.Inputs == nil || !spec.Inputs.Inherit:
	case len(spec.After)+len(steps) == 0:
		return cmdline.Usagef(c, "--inherit-files needs a dependency, such as --after")
	case spec.Source(task.EachElement) != "" || slices.ContainsFunc(steps, func(a task.StepAfter) bool { return a.Each == task.EachElement }):
		return cmdline.Usagef(c, "--inherit-files cannot be used with --after-each; use --after, which provides the files of all elements")
	}
	return nil
}

// upload uploads the paths of --input and --transfer, and a stdin that [readStdinPrefix] has found too long.
func (u *uploader) upload(c *cli.Context, spec *task.Spec, e submit.Elements) (err error) {
	paths, addForElement := uploadedPaths(c), u.scanner.AddForElement
	if c.Bool("transfer") {
		addForElement = u.scanner.AddTransferred
	}
	if len(paths) == 0 && len(spec.Stdin) <= task.MaxStdin {
		return nil
	}
	if u.store == nil {
		info, err := u.client.BlobStore(c.Context)
		if err != nil {
			return err
		}
		u.store, u.stored = &info, make(map[blob.Ref]string)
	}
	switch {
	case u.store.URL != "":
	case len(paths) == 0:
		return errLongStdin
	default:
		return &cmdline.Failure{Err: fmt.Errorf("--%s: %w", scratchFlag(c), blobstore.ErrNoStore), Code: cmdline.ExitUsage, Hint: "with a shared file system, use --here instead"}
	}
	in := cmp.Or(spec.Inputs, &task.Inputs{})
	if len(spec.Stdin) > task.MaxStdin {
		if in.Stdin, err = u.uploadStdin(c.Context, in, spec.Stdin); err != nil {
			return err
		}
		spec.Stdin = nil
	}
	shared, expanded, err := splitInputs(spec, paths, in, e)
	if err == nil && len(shared) > 0 {
		in.Files, in.FilesDigest, err = u.uploadPaths(c, in, "input", shared, u.scanner.Add)
	}
	if err == nil && len(in.ElementPaths) > 0 {
		in.ElementFiles, in.ElementFilesDigest, err = u.uploadPaths(c, in, scratchFlag(c), expanded, addForElement)
	}
	if spec.Inputs = in; err == nil && len(paths) > 0 && !u.isRecurring {
		spec.Uploads = uploadsOf(c, shared, u.scanner.AllowsUnusable)
	}
	return err
}

// uploadsOf returns the record of the uploaded paths, or nil if the working directory has no path.
func uploadsOf(c *cli.Context, shared []string, allowsUnusable bool) *task.Uploads {
	dir, err := os.Getwd()
	if err != nil {
		return nil
	}
	record := &task.Uploads{Dir: task.Tail(dir), Transfer: c.Bool("transfer"), Scratch: allowsUnusable}
	for _, path := range shared {
		record.Paths = append(record.Paths, task.Tail(path))
	}
	return record
}

// splitInputs returns the paths that all elements receive, and the paths that only some elements
// receive. It stores the paths with placeholders in in.ElementPaths.
func splitInputs(spec *task.Spec, paths []string, in *task.Inputs, e submit.Elements) (shared, expanded []string, err error) {
	if spec.Array == nil || len(paths) == 0 {
		return paths, nil, nil
	}
	if spec.Version >= 2 {
		return splitItemInputs(spec, paths, in, e)
	}
	isPattern := make([]bool, len(paths))
	err = forEachElement(*spec.Array, e, func(position int, value json.RawMessage) error {
		for i, path := range paths {
			filled, err := array.Fill(task.Spec{Array: spec.Array, Argv: []string{path}}, position, value)
			if err != nil {
				return err
			}
			isPattern[i] = isPattern[i] || path == "{}" || !slices.Equal(filled.Argv, []string{path})
			if isPattern[i] {
				expanded = append(expanded, filled.Argv...)
			}
		}
		if !slices.Contains(isPattern, true) {
			return errNoPatterns
		}
		return nil
	})
	for i, path := range paths {
		if isPattern[i] {
			in.ElementPaths = append(in.ElementPaths, path)
		} else {
			shared = append(shared, path)
		}
	}
	if err == errNoPatterns {
		err = nil
	}
	return shared, expanded, err
}

var errNoPatterns = errors.New("no input has a placeholder")

// forEachElement calls the visit function for each element that runs. The value is nil if the array
// has only numbers.
func forEachElement(a task.Array, e submit.Elements, visit func(position int, value json.RawMessage) error) error {
	chosen := e.Chosen
	if len(chosen) == 0 {
		chosen = []array.Range{{Last: a.Count - 1}}
	}
	var values []json.RawMessage
	loaded := -1
	for _, r := range chosen {
		for position := r.First; position <= r.Last; position++ {
			var value json.RawMessage
			if block, line, ok := array.ValuesOf(a, position); ok {
				if block != loaded {
					var err error
					if values, err = array.ParseValues(e.Values[block]); err != nil {
						return err
					}
					loaded = block
				}
				value = values[line]
			}
			if err := visit(position, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// uploadPaths uploads one manifest and its files, and returns the manifest's reference and digest.
// The flag is the one that has named the paths.
func (u *uploader) uploadPaths(c *cli.Context, in *task.Inputs, flag string, paths []string, add func(context.Context, string) error) (ref, digest string, err error) {
	bar := console.ShowTransfer("hashing")
	defer bar.Hide()
	u.scanner.Hashed = bar.Add
	for i := 0; i < len(paths) && err == nil; i++ {
		err = add(c.Context, paths[i])
	}
	var set blobstore.InputSet
	if err == nil {
		set, err = u.scanner.Finish()
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("%s: %w", failed.Path, failed.Err)
	}
	switch bar.Hide(); {
	case c.Context.Err() != nil:
		return "", "", context.Cause(c.Context)
	case flag == "transfer" && errors.Is(err, fs.ErrNotExist):
		return "", "", cmdline.WithHint(cmdline.Usagef(c, "--transfer: %v", err),
			"every value must be a file or a directory; to upload only the first of several values, use --input {1} instead")
	case errors.Is(err, blobstore.ErrUnusable):
		return "", "", cmdline.WithHint(cmdline.Usagef(c, "--%s: %w", flag, err),
			"upload a link's target too; if the entry is not needed or the workers have the target, list it in .mwignore, or add --scratch")
	case err != nil:
		return "", "", cmdline.Usagef(c, "--%s: %v", flag, err)
	}
	in.Metadata = true
	if u.hashOnly {
		in.Namespace = "not-uploaded"
		return string(set.Root.Ref), string(set.Digest), nil
	}
	ref, err = u.uploadSet(c.Context, in, set)
	return ref, string(set.Digest), err
}

func (u *uploader) uploadSet(ctx context.Context, in *task.Inputs, set blobstore.InputSet) (ref string, err error) {
	if in.Namespace = u.stored[set.Root.Ref]; in.Namespace != "" {
		return string(set.Root.Ref), nil
	}
	bar, files, size := console.ShowTransfer("uploading"), 0, int64(0)
	defer bar.Hide()
	in.Namespace, err = u.blobs.Upload(ctx, set, ops.UploadProgress{Sent: bar.Add, Expect: func(n int, bytes int64) {
		files, size = n, bytes
		bar.Expect(bytes)
	}})
	if err != nil {
		return "", err
	}
	if u.stored[set.Root.Ref] = in.Namespace; files > 0 && set.IsManifest {
		console.Notef("uploaded %s (%s)", view.FileCountText(files), console.FormatBytes(size))
	}
	return string(set.Root.Ref), nil
}

// uploadStdin uploads this process's stdin, whose first bytes have already been read. The content is
// needed twice, for the hash and for the upload, so a pipe is copied to a temporary file.
func (u *uploader) uploadStdin(ctx context.Context, in *task.Inputs, prefix []byte) (string, error) {
	bar := console.ShowTransfer("reading stdin")
	defer bar.Hide()
	limit, tooLarge := cmp.Or(u.store.Budget, math.MaxInt64), "the blob store's budget"
	file, content := os.Stdin, io.MultiReader(bytes.NewReader(prefix), os.Stdin)
	start, err := file.Seek(0, io.SeekCurrent)
	start -= int64(len(prefix))
	if info, statErr := file.Stat(); err != nil || statErr != nil || !info.Mode().IsRegular() || start < 0 {
		if file, err = os.CreateTemp("", "mw-stdin-"); err != nil {
			return "", fmt.Errorf("read stdin: %w", err)
		}
		defer file.Close()
		_ = os.Remove(file.Name()) // the open file stays readable
		start, content = 0, io.TeeReader(content, &spoolWriter{file: file})
		if limit > maxPipedStdin {
			limit, tooLarge = maxPipedStdin, "the limit for a pipe; redirect stdin from a file instead"
		}
	}
	ref, err := awaitStdin(ctx, func() (blob.Ref, error) {
		return blob.Hash(&blob.CountingReader{Context: ctx, Reader: io.LimitReader(content, min(limit, math.MaxInt64-1)+1), Count: bar.Add})
	})
	if err != nil {
		return "", err
	}
	if bar.Hide(); ref.Size() > limit {
		return "", &cmdline.Failure{Err: fmt.Errorf("stdin exceeds %s, which is %s", console.FormatBytes(limit), tooLarge), Code: cmdline.ExitUsage}
	}
	return u.uploadSet(ctx, in, blobstore.InputSet{Root: blobstore.InputBlob{Ref: ref, Name: "stdin", Source: func() (io.ReadCloser, error) {
		return io.NopCloser(io.NewSectionReader(file, start, ref.Size())), nil
	}}})
}

// maxPipedStdin limits a stdin that must be copied to a temporary file, because a pipe can be endless.
// Tests lower it.
var maxPipedStdin int64 = 1 << 30

// A spoolWriter writes a temporary file, and fails before the file's disk is full.
type spoolWriter struct {
	file    *os.File
	allowed int64 // the bytes that may be written before the disk is checked again
}

func (w *spoolWriter) Write(p []byte) (int, error) {
	const step = 16 << 20
	if w.allowed < int64(len(p)) {
		dir := filepath.Dir(w.file.Name())
		if err := filetree.DiskUsageOf(dir).Check(dir, filetree.DiskAmount{Bytes: step}); err != nil {
			return 0, fmt.Errorf("%w; redirect stdin from a file, or set TMPDIR", err)
		}
		w.allowed = step
	}
	w.allowed -= int64(len(p))
	return w.file.Write(p)
}

// awaitStdin calls a function that reads stdin. It returns early if ctx is cancelled.
func awaitStdin[T any](ctx context.Context, read func() (T, error)) (T, error) {
	value, err := interrupt.Await(ctx, read)
	if err != nil && ctx.Err() == nil {
		return value, fmt.Errorf("read stdin: %w", err)
	}
	return value, context.Cause(ctx)
}

var errLongStdin = &cmdline.Failure{
	Err:  fmt.Errorf("stdin exceeds the limit of %d KiB per task", task.MaxStdin>>10),
	Code: cmdline.ExitUsage,
	Hint: `put the data in a file that the worker can read: mw submit 'sort < /srv/names.txt'; or create a blob store with "mw store set"`,
}
