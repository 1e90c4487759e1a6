package upgrade

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed releases.txt
var releaseList string

// Releases returns the commits of all releases, oldest first.
func Releases() []string {
	var commits []string
	for line := range strings.Lines(releaseList) {
		commit, _, _ := strings.Cut(line, "#")
		if commit = strings.TrimSpace(commit); commit != "" {
			commits = append(commits, commit)
		}
	}
	return commits
}

// Previous returns the commit of the newest release.
func Previous() string {
	commits := Releases()
	return commits[len(commits)-1]
}

// Extract writes the files of a commit of this repository into dir. It fails in a shallow
// clone that lacks the commit.
func Extract(commit, dir string) error {
	root, err := Root()
	if err != nil {
		return err
	}
	archive := exec.Command("git", "-C", root, "archive", commit)
	var stderr bytes.Buffer
	archive.Stderr = &stderr
	files, err := archive.Output()
	if err != nil {
		return fmt.Errorf("upgrade: commit %s is not in the Git history (run git fetch --unshallow): %w: %s", commit, err, &stderr)
	}
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(files)
	if out, err := unpack.CombinedOutput(); err != nil {
		return fmt.Errorf("upgrade: unpack %s: %w: %s", commit, err, out)
	}
	return nil
}

// Root returns the root directory of this repository. The working directory must be inside it.
func Root() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/mwqueue/mw").Output()
	if err != nil {
		return "", fmt.Errorf("upgrade: find the repository: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Program returns the path of the mw binary of a commit. The first call builds the binary and
// stores it in Go's build cache directory.
func Program(commit string) (string, error) {
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		return "", fmt.Errorf("upgrade: find the build cache: %w", err)
	}
	dir := filepath.Join(strings.TrimSpace(string(cache)), "mw-"+commit)
	program := filepath.Join(dir, "mw")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	source, err := os.MkdirTemp("", "mw-"+commit+"-")
	if err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	defer os.RemoveAll(source)
	if err := cmp.Or(Extract(commit, source), os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	return program, build(source, program, commit)
}

// build compiles the mw binary. It renames the finished file into place, so that concurrent
// builds are safe.
//
// Build time matters more than the binary's speed. Dependencies are compiled with the flags of
// "make build", so they come from the build cache. The release's own packages are compiled without
// optimization or debug information.
func build(source, program, commit string) error {
	temp := fmt.Sprintf("%s.%d", program, os.Getpid())
	compile := exec.Command("go", "build", "-buildvcs=false", "-trimpath", "-tags=urfave_cli_no_docs",
		"-gcflags=all=-dwarf=false", "-gcflags=./...=-N -l -dwarf=false",
		"-ldflags", "-s -w -X main.version="+commit, "-o", temp, "./cmd/mw")
	compile.Dir, compile.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	compile.Env = append(compile.Env, "GOGC=off", "GOMEMLIMIT=800MiB") // compiles faster
	if out, err := compile.CombinedOutput(); err != nil {
		return fmt.Errorf("upgrade: build %s: %w: %s", commit, err, out)
	}
	return os.Rename(temp, program)
}
