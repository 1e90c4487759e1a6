package testbed

import (
	"crypto/rand"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

// The commands at the top of compose.yaml give a working cluster, on a Docker daemon inside the bed.
func TestInteropComposeFile(t *testing.T) {
	t.Parallel()
	Need(t)
	deploy := filepath.Join(Repository(t), "deploy")
	h := startDocker(t, deploy)
	h.With("USE_INSTALLED=1", "SOURCE_DATE_EPOCH=0").Run(Quote(deploy) +
		"/packages/image.sh /usr/local/bin/mw /dev/null $(dpkg --print-architecture) 1.0.0 image.tar; docker load < image.tar")
	file := readSample(t, "compose.yaml")
	h.WriteFile("compose.yaml", strings.Replace(file, "&host\n", "&host\n  environment: {MW_SESSION_TIMEOUT: 15s}\n", 1))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(h.Try("docker compose ps --all; docker compose logs --tail 30"))
		}
	})
	for _, command := range regexp.MustCompile(`(?m)^#   (.*)`).FindAllStringSubmatch(file, -1) {
		h.Run(command[1])
	}
	h.Await("test $(mw workers | grep -c alive) = 2")
	h.Run("mw submit 'grep -q CERTIFICATE /etc/ssl/certs/ca-certificates.crt && ! cat /join/token'")
	h.WriteFile("bash.yaml", "{version: 2, tasks: {a: test $BASH_VERSION}}")
	h.Run("mw submit --file bash.yaml")
	id := checkDeployment(h.Shell, "https://localhost:7281")

	h.Run("docker compose kill mw1")
	checkDeployment(h.Shell, "https://localhost:7381")

	h.Run("docker compose down; docker compose up --wait")
	h.Await("mw files " + id + " -C restored; cmp ca.pem restored/copy")
	checkDeployment(h.Shell, "https://localhost:7181")
}

// checkDeployment checks the web UI, the API and the blob store, as a logged-in user who has ca.pem. It
// returns the ID of a task that has stored ca.pem as the file "copy".
func checkDeployment(user Shell, url string) (id string) {
	user.host.bed.t.Helper()
	user.Await("curl -fsS --cacert ca.pem " + url + " | grep -i '<html'; mw ps")
	id = user.Run("mw submit --detach --input ca.pem 'id -un | grep ^mw- && cp ca.pem copy'")
	user.With("ID=" + id).Run("mw wait $ID; mw files $ID -C $ID; cmp ca.pem $ID/copy")
	return id
}

func readSample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Repository(t), "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// startDocker returns a host that runs Debian's Docker with Compose, and can read the shared directory.
func startDocker(t *testing.T, share string) *Host {
	reference.Install(t, "/usr/sbin/dockerd", "docker.io")
	installImagePackages(t)
	compose := testenv.Conda(t, "docker-compose", "docker-compose", "docker-compose=5")
	cgroup := "mw-bed-" + rand.Text()
	t.Cleanup(func() { removeCgroup(cgroup) })
	h := New(t, Config{Share: []string{share}, Cgroups: true}).AddHost("docker")
	h.Install(compose, "/root/.docker/cli-plugins/docker-compose")
	h.WriteFile("/etc/docker/daemon.json", "{}")
	h.Start("dockerd --storage-driver vfs --log-level warn --cgroup-parent /" + cgroup)
	h.Await("docker info")
	return h
}

// installImagePackages installs the packages that image.sh copies with USE_INSTALLED=1.
func installImagePackages(t *testing.T) {
	reference.Install(t, "/usr/share/doc/bash-static", "bash-static")
	reference.Install(t, "/usr/share/doc/busybox-static", "busybox-static")
	reference.Install(t, "/usr/share/ca-certificates/mozilla", "ca-certificates")
}

// removeCgroup removes a top-level cgroup without processes, and its descendants, from all hierarchies.
func removeCgroup(name string) {
	roots, _ := filepath.Glob("/sys/fs/cgroup/*/" + name)
	var dirs []string
	for _, root := range append(roots, "/sys/fs/cgroup/"+name) {
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
	}
	for _, dir := range slices.Backward(dirs) {
		_ = os.Remove(dir)
	}
}
