// Package released reads the list of releases, and the changed expectations of their tests.
// See package compat.
package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A release is a line of internal/testing/upgrade/releases.txt.
type release struct{ commit, version string }

// Commits returns the commits of all releases, oldest first.
func Commits() ([]string, error) {
	releases, err := readReleases()
	var commits []string
	for _, r := range releases {
		commits = append(commits, r.commit)
	}
	return commits, err
}

func readReleases() ([]release, error) {
	text, err := readFile("internal/testing/upgrade/releases.txt")
	var releases []release
	for line := range strings.Lines(text) {
		commit, version, _ := strings.Cut(line, "#")
		if strings.TrimSpace(commit) != "" {
			releases = append(releases, release{strings.TrimSpace(commit), strings.TrimSpace(version)})
		}
	}
	return releases, err
}

// readFile reads a file by its path in the repository.
func readFile(name string) (string, error) {
	root, err := repository()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(root, name))
	return string(text), err
}

// repository returns the root of the module that contains the working directory.
func repository() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := start; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("%s is not in mw's repository", start)
}
