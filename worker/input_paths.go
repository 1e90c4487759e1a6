package worker

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// An input from outside the submitter's directory is placed under its base name. A command that uses the
// submitter's path instead reads the worker's file, which is the same file only on a shared file system.

const otherContentText = "this worker has different content at that path"

// checkInputPaths returns a warning if the command refers to an input by the submitter's path. The task still runs,
// because a program may use that path only as a label, or derive the name of the uploaded copy from it.
func checkInputPaths(ctx context.Context, a *attempt, inputs blob.Manifest) (warning string) {
	command := newCommandText(a.spec)
	for _, e := range inputs {
		source, name := string(e.Source), string(e.Path)
		if source == "" || !command.mentions(source) {
			continue
		}
		usesCopy := command.mentions(name) // The submitter's path may then be only a label or a destination.
		differs := a.spec.Image == "" && path.IsAbs(source) &&
			differsFromSource(ctx, a.runAs(), subtree(inputs, name), command.pathsBelow(source), usesCopy)
		problem := fmt.Sprintf("the command uses %.200q, but the uploaded copy is %.100q", source, name)
		if slices.Contains(a.spec.Inputs.ElementPaths, source) {
			problem += ` (write {/} instead of {}, or use "mw each --transfer")`
		}
		switch {
		case differs:
			warning = problem + ": " + otherContentText
		case !usesCopy:
			warning = cmp.Or(warning, problem)
		}
	}
	return warning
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

// differsFromSource examines the worker's file at the source path of a [subtree]. It returns true
// if that file exists, is not known to be the submitter's file, and lacks the uploaded content.
// Only the entries that the command names count; see [namedFiles].
//
// An unidentified file may be large and on a shared file system, so only its size is compared,
// unless readUnknown is set.
func differsFromSource(ctx context.Context, user *account.Account, entries blob.Manifest, named []string, readUnknown bool) (differs bool) {
	top := entries[0]
	source := string(top.Source)
	_ = user.Do(func() error { // If this fails, the command cannot start either.
		if user.Access(source, unix.R_OK) != nil {
			return nil
		}
		relation := filetree.CompareFile(top.SourceID, filetree.FileID(source))
		read := relation == filetree.OtherFile || readUnknown
		differs = relation != filetree.SameFile && slices.ContainsFunc(namedFiles(entries, named), func(e blob.Entry) bool {
			below := strings.TrimPrefix(string(e.Path), string(top.Path))
			return user.Access(source+below, unix.R_OK) != nil || hasOtherContent(ctx, source+below, e.Blob, read)
		})
		return nil
	})
	return differs
}

// namedFiles returns the files of a [subtree] that match a result of [commandText.pathsBelow]. If a pattern matches
// nothing, the shell may still expand it to any file, as with $name or {a,b}, so all files are returned.
func namedFiles(entries blob.Manifest, patterns []string) (files blob.Manifest) {
	isNamed := make([]bool, len(entries))
	for _, pattern := range patterns {
		pattern = strings.ReplaceAll(pattern, "[!", "[^") // path.Match knows only this form
		matched := false
		for i, e := range entries {
			if covers(pattern, strings.TrimPrefix(string(e.Path), string(entries[0].Path))) {
				isNamed[i], matched = true, true
			}
		}
		if !matched {
			return namedFiles(entries, []string{"/"})
		}
	}
	for i, e := range entries {
		if isNamed[i] && e.Blob != "" {
			files = append(files, e)
		}
	}
	return files
}

// covers reports whether a shell pattern matches a file or a directory above it. Both start at the same root.
func covers(pattern, file string) bool {
	for file = path.Join("/", file); file != "/"; file = path.Dir(file) {
		if ok, _ := path.Match(pattern, file); ok || pattern == file {
			return true
		}
	}
	return pattern == "/"
}

// hasOtherContent reports whether a file is missing or provably differs from a blob. Unless read is set, it compares
// only the sizes.
func hasOtherContent(ctx context.Context, name string, want blob.Ref, read bool) bool {
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() != want.Size() {
		return true
	}
	if !read {
		return false
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	got, err := blob.Hash(&blob.CountingReader{Context: ctx, Reader: f})
	return err == nil && got != want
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

// mentions reports whether the command names a path or a file below it.
func (c commandText) mentions(name string) bool { return len(c.pathsBelow(name)) > 0 }

// pathsBelow returns the files that the command names at or below a path, with "/" in place of that path. It omits the
// target of ">" and the argument of basename, because the command does not read them.
func (c commandText) pathsBelow(name string) (below []string) {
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
		before = strings.TrimSuffix(strings.TrimRight(before, " "), " --")
		previousWord := before[strings.LastIndexAny(before, wordSeparators)+1:]
		if startsWord && endsWord && !strings.HasSuffix(before, ">") && previousWord != "basename" {
			rest := text[from+i+len(name):]
			below = append(below, path.Join("/", rest[:strings.IndexAny(rest, wordSeparators)]))
		}
		from += i + 1
	}
	return below
}
