package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/dirid"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// An input from outside the submitter's directory is placed under its base name. A command that uses the
// submitter's path instead reads the worker's file, which is the same file only on a shared file system.

// errOtherFile reports that a command would read a file of the worker instead of its input.
var errOtherFile = errors.New("this worker has different content at that path")

// checkInputPaths returns a warning or an error if the command refers to an input by the submitter's path.
// It reads the worker's file only if that file may not be the submitter's.
func checkInputPaths(ctx context.Context, a *attempt, inputs blob.Manifest) (warning string, _ error) {
	command := newCommandText(a.spec)
	for _, e := range inputs {
		source, name := string(e.Source), string(e.Path)
		if source == "" || !command.mentions(source) {
			continue
		}
		relation, differs := dirid.Unknown, false
		if a.spec.Image == "" && path.IsAbs(source) {
			relation, differs = compareWithSource(ctx, a.runAs(), subtree(inputs, name))
		}
		problem := fmt.Sprintf("the command uses %.200q, but the uploaded copy is %.100q", source, name)
		isValue := slices.Contains(a.spec.Inputs.ElementPaths, source)
		if isValue {
			problem += " (write {/} instead of {})"
		}
		usesCopy := command.mentions(name) // The submitter's path may then be only a label or a destination.
		switch {
		case differs && relation == dirid.Other && isValue && !usesCopy:
			return "", fmt.Errorf("%s: %w", problem, errOtherFile)
		case differs:
			warning = fmt.Sprintf("%s: %v", problem, errOtherFile)
		case !usesCopy:
			warning = cmp.Or(warning, problem)
		}
	}
	return warning, nil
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

// compareWithSource examines the worker's file at the source path of a [subtree]. The differs result is true
// if that file exists, is not known to be the submitter's file, and lacks the uploaded content.
func compareWithSource(ctx context.Context, user *account.Account, entries blob.Manifest) (relation dirid.Relation, differs bool) {
	top := entries[0]
	source := string(top.Source)
	_ = user.Do(func() error { // If this fails, the command cannot start either.
		if user.Access(source, unix.R_OK) != nil {
			return nil
		}
		relation = dirid.Compare(top.SourceID, dirid.OfFile(source))
		differs = relation != dirid.Same && slices.ContainsFunc(entries, func(e blob.Entry) bool {
			name := source + strings.TrimPrefix(string(e.Path), string(top.Path))
			return e.Blob != "" && (user.Access(name, unix.R_OK) != nil || !hasContent(ctx, name, e))
		})
		return nil
	})
	return relation, differs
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

// A commandText is a command with its variables expanded and its quotes removed, for finding paths in it.
type commandText string

// wordSeparators are the bytes that can precede or follow a path in a [commandText].
const wordSeparators = " \t\n;&|()<>`=,:"

func newCommandText(spec task.Spec) commandText {
	unquoted := strings.NewReplacer(`"`, "", `'`, "").Replace(spec.Shell)
	line := os.Expand(unquoted, func(name string) string { return cmp.Or(spec.Env[name], "$"+name) })
	return commandText(line + " " + strings.Join(spec.Argv, " "))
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
