package submitcmd

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/internal/syntax/shellinputs"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A scratchFile is a file or directory that is uploaded to a scratch directory. Both paths are clean.
type scratchFile struct {
	original, copy string
	isElements     bool // only one element receives it
}

// scratchFiles returns the uploads of a task, given the paths that all elements share and those of one element.
func (k *inputCheck) scratchFiles(shared, own []string) (files []scratchFile) {
	for i, local := range slices.Concat(shared, own) {
		f := scratchFile{original: path.Clean(local), isElements: i >= len(shared)}
		if f.isElements && k.transfer {
			f.copy = path.Clean(records.TransferPath(local))
		} else {
			f.copy, _ = blobstore.InputDestination(local) // The upload reports any error.
		}
		files = append(files, f)
	}
	return files
}

func (f scratchFile) provides(p shellinputs.Path) bool { return p.Overlaps(notation.QuoteGlob(f.copy)) }

// isOriginalOf reports whether a path leads to the uploaded file or into it, but not to its copy.
func (f scratchFile) isOriginalOf(p shellinputs.Path) bool {
	isInside := strings.Count(p.Name, "/") >= strings.Count(f.original, "/")
	return f.copy != f.original && p.Name != "." && isInside && p.Overlaps(notation.QuoteGlob(f.original))
}

// checkPaths checks the paths of a command that runs in a scratch directory.
func (k *inputCheck) checkPaths(spec task.Spec, in shellinputs.Inputs, files []scratchFile) error {
	if k.completeGlobs == nil {
		k.completeGlobs = make(map[string]bool)
	}
	inherits := spec.Inputs != nil && spec.Inputs.Inherit
	for _, p := range in.Paths {
		if p.IsGlob && !inherits && !k.completeGlobs[p.Name] {
			if name := omittedMatch(spec, p, in.Written, files); name != "" {
				return k.missingFileError(name, p)
			}
			k.completeGlobs[p.Name] = true
		}
		isProvided := slices.ContainsFunc(files, func(f scratchFile) bool { return f.provides(p) })
		if p.Use == shellinputs.Appended {
			if !isProvided && !inherits && k.fetchReplaces(spec, p) {
				return k.missingFileError(p.Name, p)
			}
			continue
		}
		mayBeOutput := p.MayBeCreated || p.Use == shellinputs.Word || p.Use == shellinputs.Argument
		if isProvided || p.FailsIfMissing || mayBeOutput && slices.ContainsFunc(spec.Outputs, p.Overlaps) {
			continue
		}
		i := slices.IndexFunc(files, func(f scratchFile) bool { return f.isOriginalOf(p) })
		switch {
		case i >= 0 && slices.ContainsFunc(in.Paths, files[i].provides): // The original is a label or a destination.
		case i >= 0 && localMatch(p) != "":
			return k.originalError(files[i])
		case path.IsAbs(p.Name) || inherits:
		default:
			if name := localMatch(p); name != "" {
				return k.missingFileError(name, p)
			}
		}
	}
	return nil
}

// omittedMatch returns a local match of a glob that matches only some of the uploads, or "". An element's own upload
// is meant to be its only match.
func omittedMatch(spec task.Spec, glob shellinputs.Path, written []string, files []scratchFile) string {
	uploads := slices.DeleteFunc(slices.Clone(files), func(f scratchFile) bool { return !f.provides(glob) })
	if len(uploads) == 0 || slices.ContainsFunc(uploads, func(f scratchFile) bool { return f.isElements }) {
		return ""
	}
	isUploaded := make(map[string]bool)
	for _, f := range uploads {
		isUploaded[f.copy] = true
	}
	for _, name := range globMatches(glob.Name) {
		p := shellinputs.Path{Name: name}
		isCovered := isUploaded[name] || slices.ContainsFunc(uploads, func(f scratchFile) bool { return f.provides(p) })
		if !isCovered && !slices.ContainsFunc(written, p.Overlaps) && !slices.ContainsFunc(spec.Outputs, p.Overlaps) {
			return name
		}
	}
	return ""
}

// globMatches returns the local files that a shell would match.
func globMatches(pattern string) []string {
	names, _ := filepath.Glob(pattern) // A malformed pattern matches nothing.
	return slices.DeleteFunc(names, func(name string) bool {
		return strings.HasPrefix(path.Base(name), ".") && !strings.HasPrefix(path.Base(pattern), ".")
	})
}

// fetchReplaces reports whether --fetch would replace a local file's content with the task's file of the same path.
func (k *inputCheck) fetchReplaces(spec task.Spec, p shellinputs.Path) bool {
	isKept := len(spec.Outputs) == 0 || slices.ContainsFunc(spec.Outputs, p.Overlaps)
	return k.fetchDir != "" && isKept && hasContent(p.Name) && isSameFile(p.Name, filepath.Join(k.fetchDir, p.Name))
}

// isSameFile reports whether two paths lead to one existing file.
func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// hasContent reports whether a path leads to a file or a directory that is not empty.
func hasContent(name string) bool {
	info, err := os.Stat(name)
	if err != nil || !info.IsDir() {
		return err == nil && info.Size() > 0
	}
	dir, err := os.Open(name)
	if err != nil {
		return false
	}
	defer dir.Close()
	entries, _ := dir.ReadDir(1)
	return len(entries) > 0
}

// localMatch returns a local file that a path names, or "". A mere word names no directory, because subcommands and
// targets, such as "test", often have the name of one.
func localMatch(p shellinputs.Path) string {
	switch {
	case p.IsGlob:
		if names := globMatches(p.Name); len(names) > 0 {
			return names[0]
		}
	case p.Name == "." || p.Use == shellinputs.Reread:
		if hasContent(p.Name) {
			return p.Name
		}
	default:
		if info, err := os.Stat(p.Name); err == nil && (p.Use != shellinputs.Word || !info.IsDir()) {
			return p.Name
		}
	}
	return ""
}

// localFileFilter returns a function that reports whether a column of an element's value is the path of a local file.
// It lists the current directory once, so most other values need no system call. An absolute path counts only if
// the task has uploads.
func (k *inputCheck) localFileFilter() func(value json.RawMessage) bool {
	firstNames := sync.OnceValue(func() map[string]bool {
		names := map[string]bool{".": true, "..": true, "": len(k.uploads) > 0}
		entries, _ := os.ReadDir(".")
		for _, entry := range entries {
			names[strings.ToLower(entry.Name())] = true // The file system may ignore case.
		}
		return names
	})
	isLocal := func(cell string) bool {
		if first, _, _ := strings.Cut(cell, "/"); !firstNames()[strings.ToLower(first)] {
			return false
		}
		_, err := os.Stat(cell)
		return err == nil
	}
	return func(value json.RawMessage) bool {
		_, cells, _ := array.Columns(value) // values.Pack has encoded the value
		return slices.ContainsFunc(cells, isLocal)
	}
}

// originalError returns the error for a command that would read the worker's file instead of the upload.
func (k *inputCheck) originalError(f scratchFile) error {
	remedy := "name the copy instead"
	if f.isElements && k.isEach {
		remedy = "use --transfer instead of --input, or name the copy, as with {/}"
	}
	const format = "%s names %s, but the task receives the upload as %s: %s; if the worker's own file is meant, add --scratch"
	return fmt.Errorf(format, k.subject(), console.Abbreviate(f.original, 200), console.Abbreviate(f.copy, 200), remedy)
}

// missingFileError returns the error for a local file that a path names.
func (k *inputCheck) missingFileError(name string, p shellinputs.Path) error {
	name = console.Abbreviate(name, 200)
	var remedy string
	switch {
	case k.isHook && k.inFile:
		remedy = `use an absolute path, or add "here: true" under defaults`
	case k.isHook:
		remedy = "use an absolute path"
	case k.inFile:
		remedy = fmt.Sprintf(`upload it with "input: [%s]", or add "here: true", or "inherit-files: true" if a dependency creates it`, name)
	case k.isEach && !k.transfer:
		remedy = "upload the values with --transfer, or this file with --input " + shellQuote(name)
	case k.needsScratch:
		remedy = "upload it with --input " + shellQuote(name)
	default:
		remedy = "upload it with --input " + shellQuote(name) + ", or run in the current directory with --here"
	}
	switch {
	case k.hasDirectory:
	case p.MayBeCreated:
		remedy += "; if it is not needed or an earlier program creates it, add --scratch"
	default:
		remedy += "; if it is not needed, add --scratch"
	}
	return fmt.Errorf("%s names the local file %s, which its scratch directory will not have: %s", k.subject(), name, remedy)
}
