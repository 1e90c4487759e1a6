package taskcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// watchResultFile prepares a step's command. Call end after the command exits; it reports whether the command wrote
// to $MW_RESULT. The rest of the script may write the result concurrently, so the command gets a private copy,
// unless it also receives the real path in another way.
func watchResultFile(cmd *exec.Cmd) (end func() (wasWritten bool)) {
	path, isCopy := os.Getenv("MW_RESULT"), false
	hasPath := func(text string) bool { return text != "MW_RESULT="+path && strings.Contains(text, path) }
	if !slices.ContainsFunc(slices.Concat(cmd.Args, cmd.Env), hasPath) {
		if private, err := copyToTemp(path); err == nil {
			path, isCopy, cmd.Env = private, true, append(cmd.Env, "MW_RESULT="+private)
		}
	}
	before := fileVersion(path)
	return func() bool {
		if isCopy {
			defer os.Remove(path)
		}
		return fileVersion(path) != before
	}
}

// copyToTemp returns the path of a temporary copy of a file. The copy of a missing file is empty.
func copyToTemp(path string) (string, error) {
	to, err := os.CreateTemp("", "mw-step-")
	if err != nil {
		return "", err
	}
	from, err := os.Open(path)
	if err == nil {
		defer from.Close()
		_, err = io.Copy(to, from)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return "", errors.Join(err, os.Remove(to.Name()))
	}
	return to.Name(), nil
}

// fileVersion returns a text that changes when data is written to a file.
func fileVersion(path string) string {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 {
		return ""
	}
	return fmt.Sprint(info.Size(), info.ModTime())
}
