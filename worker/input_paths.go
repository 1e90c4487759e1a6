package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// An input from outside the submitter's directory is placed under its base name. A command that uses the
// submitter's path instead reads the worker's file, which is the same file only on a shared file system.

// errOtherFile reports that a command would read a file of the worker instead of its input.
var errOtherFile = errors.New("this worker has different content at that path")

// checkInputPaths returns a warning or an error if the command refers to an input by a path outside the
// scratch directory.
func checkInputPaths(ctx context.Context, a *attempt, l fileList) (warning string, _ error) {
	command := newCommandText(a.spec)
	differs := func(outside string, entries blob.Manifest) bool {
		return a.spec.Image == "" && path.IsAbs(outside) && hasOtherContent(ctx, a.runAs(), outside, entries)
	}
	for _, original := range a.spec.Inputs.ElementPaths {
		if filepath.IsLocal(original) || !command.mentions(original) {
			continue
		}
		name := path.Base(path.Clean(original))
		problem := fmt.Sprintf("the command uses %.200q, but the uploaded copy is %.100q (write {/} instead of {})", original, name)
		isOther := differs(original, subtree(l.entries, name))
		usesCopy := command.mentions(name) // The original path may then be only a label.
		switch {
		case isOther && !usesCopy:
			return "", fmt.Errorf("%s: %w", problem, errOtherFile)
		case isOther:
			warning = fmt.Sprintf("%s: %v", problem, errOtherFile)
		case !usesCopy:
			warning = cmp.Or(warning, problem)
		}
	}
	if warning != "" || a.spec.Inputs.Files == "" {
		return warning, nil
	}
	// The spec lacks the original paths of the other inputs, so an equal base name justifies only a warning.
	for _, word := range command.words() {
		name := path.Base(word)
		if !path.IsAbs(word) || l.origins[blob.Name(name)].Task != "" {
			continue
		}
		if entries := subtree(l.entries, name); len(entries) > 0 && !command.mentions(name) && differs(word, entries) {
			return fmt.Sprintf("the command uses %.200q instead of the input %.100q: %v", word, name, errOtherFile), nil
		}
	}
	return "", nil
}

// subtree returns a top-level entry of a manifest, followed by its contents.
func subtree(m blob.Manifest, name string) blob.Manifest {
	search := func(name string) (int, bool) {
		return slices.BinarySearchFunc(m, blob.Name(name), func(e blob.Entry, n blob.Name) int { return cmp.Compare(e.Path, n) })
	}
	top, found := search(name)
	if !found {
		return nil
	}
	first, _ := search(name + "/")
	end, _ := search(name + "0") // the byte after "/"
	return slices.Concat(m[top:top+1], m[first:end])
}

// hasOtherContent reports whether a path exists for the user, and lacks the content of a [subtree].
func hasOtherContent(ctx context.Context, user *account.Account, outside string, entries blob.Manifest) (differs bool) {
	_ = user.Do(func() error {
		if user.Access(outside, unix.R_OK) != nil {
			return nil
		}
		differs = slices.ContainsFunc(entries, func(e blob.Entry) bool {
			name := outside + strings.TrimPrefix(string(e.Path), string(entries[0].Path))
			return e.Blob != "" && (user.Access(name, unix.R_OK) != nil || !hasContent(ctx, name, e))
		})
		return nil
	})
	return differs
}

// hasContent reports whether a file has an entry's content. Like rsync, it trusts an equal size and time.
func hasContent(ctx context.Context, name string, e blob.Entry) bool {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() != e.Blob.Size() {
		return false
	}
	if e.Nanos != 0 && info.ModTime().Equal(e.ModTime()) {
		return true
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	ref, err := blob.Hash(&blob.CountingReader{Context: ctx, Reader: f})
	return err == nil && ref == e.Blob
}

// omittedInputWarning returns a warning if a task probably expects an input of a dependency, although only
// created and changed files are inherited. The manifest holds all the files that the task receives.
func (w *Worker) omittedInputWarning(ctx context.Context, a *attempt, received blob.Manifest, inherited *fileList) string {
	if len(inherited.uploads) == 0 {
		return ""
	}
	has := make(map[string]bool)
	for _, e := range received {
		has[string(e.Path)] = true
	}
	words := newCommandText(a.spec).words()
	isExpected := func(name string) bool {
		if dir := path.Dir(name); has[dir] || len(inherited.entries)+len(inherited.passed) == 0 {
			return true // a directory arrives incomplete, or nothing arrives
		}
		return slices.ContainsFunc(words, func(word string) bool {
			word = path.Clean(word)
			matches, _ := path.Match(word, name)
			return matches || word == "." || strings.HasPrefix(name, word+"/")
		})
	}
	for _, source := range inherited.uploads {
		for i, ref := range []string{source.Files, source.ElementFiles} {
			if ref == "" {
				continue
			}
			// The task does not need this manifest, so an error must not fail it.
			key := blobstore.InputKey(source.Namespace, ref)
			m, _ := w.blobs.manifests.get(key, func() (blob.Manifest, error) { return w.blobs.Store(downloadPatience).ReadManifest(ctx, key) })
			for _, e := range m {
				name := string(e.Path)
				if i == 1 {
					_, name, _ = strings.Cut(name, "/") // see [blobstore.ElementGroup]
				}
				if !e.Mode().IsDir() && !has[name] && isExpected(name) {
					const format = "inputs that task %s did not change are not inherited, starting with %.100q; if this task needs them, add --input"
					return fmt.Sprintf(format, source.task.Short(), name)
				}
			}
		}
	}
	return ""
}

// A commandText is a command with its variables expanded and its quotes removed, for finding paths in it.
type commandText string

// wordSeparators are the bytes that can precede or follow a path in a [commandText].
const wordSeparators = " \t\n;&|()<>`=,:"

func newCommandText(spec task.Spec) commandText {
	unquoted := strings.NewReplacer(`"`, "", `'`, "").Replace(spec.Shell)
	line := os.Expand(unquoted, func(name string) string { return cmp.Or(spec.Env[name], "$"+name) })
	return commandText(line + " " + strings.Join(spec.Argv, " "))
}

func (c commandText) words() []string {
	return strings.FieldsFunc(string(c), func(r rune) bool { return strings.ContainsRune(wordSeparators, r) })
}

// mentions reports whether the command names a path or a file below it, except as the target of ">".
func (c commandText) mentions(name string) bool {
	name = strings.TrimRight(name, "/")
	text := " " + string(c) + " "
	for from := 1; name != ""; {
		i := strings.Index(text[from:len(text)-1], name)
		if i < 0 {
			break
		}
		before, after := strings.TrimSuffix(text[:from+i], "./"), text[from+i+len(name)]
		startsWord := strings.IndexByte(wordSeparators, before[len(before)-1]) >= 0
		endsWord := strings.IndexByte(wordSeparators+"/", after) >= 0
		if startsWord && endsWord && !strings.HasSuffix(strings.TrimRight(before, " "), ">") {
			return true
		}
		from += i + 1
	}
	return false
}
