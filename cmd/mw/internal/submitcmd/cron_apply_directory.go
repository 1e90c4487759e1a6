package submitcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v3"
)

// These labels record the [directorySource] of a schedule.
const (
	directoryLabel  = "mw/directory"
	repositoryLabel = "mw/repository"
)

// A directorySource identifies a directory of workflow files. It has no host and no absolute path, so that every
// checkout has the same source.
type directorySource struct {
	directory  string // the path in its Git repository, or else the directory's name
	repository string // the name in the URL of the remote "origin", or ""
}

// sourceOfDirectory returns the source of a directory on this machine.
func sourceOfDirectory(ctx context.Context, dir string) (directorySource, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return directorySource{}, err
	}
	path, repository := filepath.Base(dir), ""
	switch root := checkoutRoot(dir); root {
	case "":
	case dir:
		repository = repositoryName(ctx, root)
		path = filepath.Base(cmp.Or(repository, path))
	default:
		repository = repositoryName(ctx, root)
		path = strings.TrimPrefix(dir[len(root):], "/")
	}
	return directorySource{pathLabel(path), pathLabel(repository)}, nil
}

// checkoutRoot returns the top directory of the Git checkout that contains dir, or "".
func checkoutRoot(dir string) string {
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// repositoryName returns the name of a checkout's origin, or "" if it has none or Git is not installed.
func repositoryName(ctx context.Context, root string) string {
	// With --git-dir, Git also reads a checkout that another user owns, as in a container.
	url, _ := exec.CommandContext(ctx, "git", "--git-dir", filepath.Join(root, ".git"), "config", "--local", "--get", "remote.origin.url").Output()
	return nameInGitURL(string(url))
}

// nameInGitURL returns the last two parts of the path in a repository's URL, such as "data/shop". They are the same for
// every protocol, and contain no credentials.
func nameInGitURL(url string) string {
	url = strings.ToLower(strings.TrimSpace(url))
	if _, rest, hasScheme := strings.Cut(url, "://"); hasScheme {
		_, url, _ = strings.Cut(rest[strings.LastIndex(rest, "@")+1:], "/")
	}
	url, _, _ = strings.Cut(url[strings.LastIndex(url, ":")+1:], "?")
	parts := slices.DeleteFunc(strings.Split(url, "/"), func(part string) bool {
		return slices.Contains([]string{"", ".", ".git", "_git"}, part) // Azure DevOps has "_git" only in HTTPS.
	})
	return strings.TrimSuffix(strings.Join(parts[max(0, len(parts)-2):], "/"), ".git")
}

// recordedSource returns the source in a schedule's spec, or the zero value.
func recordedSource(spec task.Spec) directorySource {
	return directorySource{spec.Labels[directoryLabel], spec.Labels[repositoryLabel]}
}

// labels returns the labels that record the source.
func (s directorySource) labels() map[string]string {
	switch {
	case s.directory == "":
		return nil
	case s.repository == "":
		return map[string]string{directoryLabel: s.directory}
	}
	return map[string]string{directoryLabel: s.directory, repositoryLabel: s.repository}
}

// matches reports whether two sources may be the same. A copy without an origin, such as an archive, matches any repository.
func (s directorySource) matches(other directorySource) bool {
	inSameRepository := s.repository == other.repository || s.repository == "" || other.repository == ""
	return s.directory != "" && s.directory == other.directory && inSameRepository
}

func (s directorySource) String() string {
	if s.repository == "" {
		return s.directory
	}
	return s.directory + " in the repository " + s.repository
}

// scheduleFilesIn returns the paths of a directory's workflow files that have a schedule. A file that may be an invalid
// workflow is an error, so that a typo never removes a schedule.
func scheduleFilesIn(c *cli.Context, dir string) (paths []string, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, cmdline.Usagef(c, "%v", err)
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		hasExtension := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
		if !hasExtension || strings.HasPrefix(entry.Name(), ".") || !mayBeWorkflow(path) {
			continue
		}
		file, err := readFile(c, taskFormat(), path)
		if err != nil {
			return nil, err
		}
		if len(file.Schedule) == 0 {
			console.Notef("skipped %s, which has no schedule", console.Sanitize(path))
			continue
		}
		paths = append(paths, path)
	}
	if len(paths) == 0 {
		return nil, cmdline.Usagef(c, `%s has no .yaml, .yml or .json file with a schedule; to remove its last schedules, use "mw cron rm"`, dir)
	}
	return paths, nil
}

// mayBeWorkflow reports false for anything but a regular file, and for valid YAML or JSON that has neither tasks nor
// a schedule, such as the input of a step.
func mayBeWorkflow(path string) bool {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return false
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return true
	}
	var fields map[string]json.RawMessage
	if json.Valid(data) { // YAML rejects some of JSON's escapes.
		return json.Unmarshal(data, &fields) == nil && (fields["tasks"] != nil || fields["schedule"] != nil)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return true
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return false
	}
	for pair := range slices.Chunk(doc.Content[0].Content, 2) {
		if name := pair[0].Value; name == "tasks" || name == "schedule" {
			return true
		}
	}
	return false
}
