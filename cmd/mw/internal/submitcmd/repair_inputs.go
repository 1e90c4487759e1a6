package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sort"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// This file compares local files with their uploads, for a repair.
//
// The files are read from the paths in [task.Uploads]. A path that does not exist on this machine has not been replaced,
// so its upload stays valid.

// WithLocalInputs calls a function that requests a repair. It repeats the call with the comparisons that the repair asks
// for. If the request names elements, the files of the array's other elements are ignored.
func WithLocalInputs(c *cli.Context, client ops.Queue, how retries.PlanRequest, elements ops.Selection, repair func(retries.PlanRequest) error) error {
	u := newUploader(client, false)
	defer u.blobs.Close()
	u.stored = make(map[blob.Ref]string)
	how.Local.CanCompare, how.Local.NamesOthers = !how.Original, how.Current && c.NArg() > 1
	for {
		err := repair(how)
		asked, ok := errors.AsType[*submit.UncomparedError](err)
		if !ok {
			return err
		}
		if how.Local.Compared == nil {
			how.Local.Compared = make(map[string]retries.Comparison)
		}
		for _, name := range slices.Sorted(maps.Keys(asked.Uploads)) {
			x := comparer{uploader: u, how: how, elements: elements, id: asked.Uploads[name]}
			if how.Local.Compared[name], err = x.compare(c.Context); err != nil {
				return fmt.Errorf("compare the inputs of %s: %w", x.id, err)
			}
		}
	}
}

// A comparer compares the upload of one task.
type comparer struct {
	*uploader
	how      retries.PlanRequest
	elements ops.Selection
	id       task.ID

	spec    task.Spec
	listing *submit.UploadListing // nil until it is needed
	fetched fetchedFiles          // nil until it is needed
	result  retries.Comparison
}

func (x *comparer) compare(ctx context.Context) (retries.Comparison, error) {
	t, err := x.client.Describe(ctx, x.id, ops.Lookups{})
	if x.spec = t.Spec; err != nil || t.Spec.Uploads == nil {
		return x.result, err
	}
	if x.spec.Inputs != nil {
		x.result, err = x.compareInputs(ctx)
	}
	if err == nil && len(x.spec.Uploads.Script) > 0 {
		x.compareScript(ctx)
	}
	return x.result, err
}

// choosesPresent reports whether the present files may be uploaded. The task names their paths, so the caller must own it.
func (x *comparer) choosesPresent(ctx context.Context) bool {
	return x.how.Current && (x.spec.Owner == "" || x.spec.Owner == caller.From(ctx).Name)
}

func (x *comparer) compareInputs(ctx context.Context) (retries.Comparison, error) {
	bar := console.ShowTransfer("hashing")
	defer bar.Hide()
	record := x.spec.Uploads
	if x.scanner.Dir != string(record.Dir) || x.scanner.AllowsUnusable != record.Scratch {
		x.scanner = blobstore.InputScanner{Dir: string(record.Dir), AllowsUnusable: record.Scratch}
	}
	x.scanner.Hashed = bar.Add
	shared, err := x.compareShared(ctx)
	var own blobstore.InputSet
	if err == nil {
		own, err = x.compareElements(ctx)
	}
	bar.Hide()
	if unreadable, ok := errors.AsType[scanError](err); ok && ctx.Err() == nil {
		x.scanner = blobstore.InputScanner{}
		return retries.Comparison{Found: true, Changed: unreadable.Error()}, nil
	}
	if err != nil || x.result.Changed == "" || !x.choosesPresent(ctx) {
		return x.result, err
	}
	return x.result, x.uploadPresent(ctx, shared, own)
}

// A scanError reports local files that exist, but cannot be uploaded.
type scanError struct{ error }

// uploadPresent sets x.result.Present. A set without a manifest keeps its old upload.
func (x *comparer) uploadPresent(ctx context.Context, shared, own blobstore.InputSet) error {
	in := *x.spec.Inputs
	if shared.IsManifest {
		in.Files, in.FilesDigest = string(shared.Root.Ref), string(shared.Digest)
	}
	if own.IsManifest {
		in.ElementFiles, in.ElementFilesDigest = string(own.Root.Ref), string(own.Digest)
	}
	x.result.Present = &in
	for _, set := range []blobstore.InputSet{shared, own} {
		if !set.IsManifest || x.how.DryRun {
			continue
		}
		if _, err := x.uploadSet(ctx, &in, set); err != nil {
			return err
		}
	}
	return nil
}

// compareShared compares the files that every element receives. It returns their present manifest, if a file has changed.
func (x *comparer) compareShared(ctx context.Context) (none blobstore.InputSet, _ error) {
	var present, missing []string
	for _, local := range x.spec.Uploads.Paths {
		if x.exists(string(local)) {
			present = append(present, string(local))
		} else {
			missing = append(missing, string(local))
		}
	}
	if len(present) == 0 {
		return none, nil
	}
	for _, local := range missing {
		old, _, err := x.readManifests(ctx)
		if err != nil {
			return none, err
		}
		name, _ := x.scanner.Destination(local) // The submit has accepted the path.
		x.scanner.Keep(old, name)
	}
	set, err := x.scan(ctx, present, x.scanner.Add)
	if err != nil || string(set.Digest) == x.spec.Inputs.FilesDigest {
		return none, err
	}
	old, _, err := x.readManifests(ctx)
	if err != nil {
		return none, err
	}
	if x.result.Changed = x.firstChange(ctx, old, set.Manifest); x.result.Changed == "" {
		return none, nil
	}
	x.result.Outdates = x.elements.ID == "" || !x.isSelectedArray(ctx)
	return set, nil
}

// compareElements is like compareShared for the files of single elements.
func (x *comparer) compareElements(ctx context.Context) (none blobstore.InputSet, _ error) {
	if x.spec.Inputs.ElementFiles == "" {
		return none, nil
	}
	_, old, err := x.readManifests(ctx)
	if err != nil {
		return none, err
	}
	var present []string
	for _, p := range x.listing.ElementPaths {
		if local := string(p.Path); x.exists(local) {
			present = append(present, local)
		} else {
			x.scanner.Keep(old, blobstore.ElementGroup(local))
		}
	}
	add := x.scanner.AddForElement
	if x.spec.Uploads.Transfer {
		add = x.scanner.AddTransferred
	}
	set, err := x.scan(ctx, present, add)
	if err != nil || string(set.Digest) == x.spec.Inputs.ElementFilesDigest {
		return none, err
	}
	o, err := x.client.Outcome(ctx, x.id)
	if err != nil {
		return none, err
	}
	isSelected, unsuccessful, changed := x.elements.ID != "" && x.isSelectedArray(ctx), o.Unsuccessful(), none
	for _, p := range x.listing.ElementPaths {
		group := blobstore.ElementGroup(string(p.Path))
		if isSelected && !hasPosition(x.elements.Ranges, p.Position) {
			continue
		}
		if name := x.firstChange(ctx, old.Below(group), set.Manifest.Below(group)); name != "" {
			changed, x.result.Changed = set, cmp.Or(x.result.Changed, name)
			x.result.Outdates = x.result.Outdates || !isSelected && !hasPosition(unsuccessful, p.Position)
		}
	}
	return changed, nil
}

// hasPosition reports whether sorted ranges contain a position.
func hasPosition(ranges []array.Range, position int) bool {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].Last >= position })
	return i < len(ranges) && ranges[i].First <= position
}

// isSelectedArray reports whether the task is a run of the array whose elements the request names.
func (x *comparer) isSelectedArray(ctx context.Context) bool {
	o, err := x.client.Outcome(ctx, x.elements.ID)
	return err == nil && o.Root == retries.LinkOf(x.id, x.spec).FamilyRoot()
}

// exists reports whether this process can see an uploaded path.
func (x *comparer) exists(local string) bool {
	_, err := os.Stat(x.scanner.Resolve(local))
	x.result.Found = x.result.Found || err == nil
	return err == nil
}

func (x *comparer) scan(ctx context.Context, paths []string, add func(context.Context, string) error) (set blobstore.InputSet, err error) {
	for i := 0; i < len(paths) && err == nil; i++ {
		err = add(ctx, paths[i])
	}
	if err == nil {
		set, err = x.scanner.Finish()
	}
	if err != nil {
		return set, scanError{err}
	}
	return set, nil
}

// readManifests sets x.listing, and returns its manifests.
func (x *comparer) readManifests(ctx context.Context) (shared, own blob.Manifest, err error) {
	if x.listing == nil {
		listing, err := x.client.Uploads(ctx, x.id)
		if err != nil {
			return nil, nil, err
		}
		x.listing = &listing
	}
	if shared, err = blob.ParseManifest(x.listing.Files); err != nil {
		return nil, nil, err
	}
	own, err = blob.ParseManifest(x.listing.ElementFiles)
	return shared, own, err
}

// firstChange returns the path of a file that the user has changed, added or removed, or "". It ignores directories, modification
// times, and the files that a download has written.
func (x *comparer) firstChange(ctx context.Context, old, present blob.Manifest) string {
	removed := make(map[blob.Name]blob.Entry)
	for _, e := range old {
		if !e.Mode().IsDir() {
			removed[e.Path] = e
		}
	}
	for _, e := range present {
		was := removed[e.Path]
		delete(removed, e.Path)
		isSame := was.Blob == e.Blob && was.Link == e.Link && (e.Blob == "" || was.Perm&0o100 == e.Perm&0o100)
		if isSame {
			continue
		}
		if x.fetched == nil {
			x.fetched = listFetched(ctx, x.client, x.id)
		}
		if !x.fetched.has(e) {
			return string(e.Path)
		}
	}
	if len(removed) == 0 {
		return ""
	}
	return string(slices.Min(slices.Collect(maps.Keys(removed))))
}
