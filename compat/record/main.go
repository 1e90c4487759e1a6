// Command record writes down what the release that package compat names offers to
// programs and on the command line.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/mwqueue/mw/compat"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "record:", err)
		os.Exit(1)
	}
}

func run() error {
	const commit = compat.Released
	root, err := compat.Root()
	if err != nil {
		return err
	}
	source, err := os.MkdirTemp("", "mw-"+commit+"-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	if err := compat.Extract(commit, source); err != nil {
		return err
	}
	return recordCommandLines(root, source, commit)
}

// recordCommandLines has the release list the command lines that it takes, with
// today's test, which checks them, too.
func recordCommandLines(root, source, commit string) error {
	const test = "cmd/mw/released_test.go"
	lists := filepath.Join(root, "compat", "testdata", commit)
	text, err := os.ReadFile(filepath.Join(root, test))
	if err := errors.Join(err, os.MkdirAll(lists, 0o755), os.WriteFile(filepath.Join(source, test), text, 0o644)); err != nil {
		return err
	}
	list := exec.Command("go", "test", "-vet=off", "-run", "TestReleasedCommandLinesAreTaken", "./cmd/mw",
		"-offered", filepath.Join(lists, "commandlines.txt"))
	list.Dir = source
	if out, err := list.CombinedOutput(); err != nil {
		return fmt.Errorf("list command lines: %w: %s", err, out)
	}
	return nil
}
