package main

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/daemoncmd"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

// TestTheSamplesOfDeployAreTaken reads each command line of deploy, with its variables,
// as mw does when it starts.
func TestTheSamplesOfDeployAreTaken(t *testing.T) {
	variables := knownVariables()
	roles := map[string]int{}
	for _, p := range deployments(t) {
		roles[p.args[0]]++
		t.Run(filepath.Base(p.file)+"/"+p.args[0], func(t *testing.T) {
			for name, value := range p.env {
				if !slices.Contains(variables, name) {
					t.Errorf("mw knows no variable %s", name)
				}
				t.Setenv(name, value)
			}
			server, service, w := p.start(t)
			if p.args[0] == "server" {
				if n := len(server.Ensemble.Members); n != 3 && p.file != "mw-server.service" {
					t.Errorf("%d members, want 3", n)
				}
				return
			}
			if p.env["MW_CONNECT_TIMEOUT"] != "0" {
				t.Error("ends when the service is not there yet: want MW_CONNECT_TIMEOUT=0")
			}
			if len(service.Servers) == 0 {
				t.Error("no servers")
			}
			if p.args[0] == "worker" && p.stop <= w.StopGrace {
				t.Errorf("killed %s after SIGTERM, but its commands may take %s", p.stop, w.StopGrace)
			}
		})
	}
	if want := (map[string]int{"server": 1 + 1 + 3 + 1, "master": 3, "worker": 3}); !maps.Equal(roles, want) {
		t.Errorf("found %v, want %v", roles, want)
	}
}

// knownVariables are those of all flags, and the one for data.
func knownVariables() []string {
	names := []string{"MW_DATA"}
	for _, line := range offers() {
		if name, _, ok := strings.Cut(line, "="); ok && strings.HasPrefix(name, "MW_") {
			names = append(names, name)
		}
	}
	return names
}

// start does what the command line does, up to the configuration.
func (p deployed) start(t *testing.T) (server zkserver.Config, service coordinator.Config, w worker.Config) {
	t.Helper()
	app := newApp()
	for _, c := range app.Commands {
		c.Action = func(c *cli.Context) (err error) {
			switch c.Command.Name {
			case "server":
				server, err = servercmd.Config(c)
			case "master":
				m, masterErr := daemoncmd.MasterConfig(c)
				service, err = m.Coordinator, masterErr
			case "worker":
				w, err = daemoncmd.WorkerConfig(c)
				service = w.Coordinator
			default:
				err = errors.New("no role")
			}
			return err
		}
	}
	if err := app.Run(append([]string{"mw"}, p.args...)); err != nil {
		t.Errorf("mw %s: %v", strings.Join(p.args, " "), err)
	}
	return server, service, w
}

// All files name one image, by a tag: without one Kubernetes pulls it at each start, also
// one that was built on the node.
func TestDeployNamesOneImage(t *testing.T) {
	image := regexp.MustCompile(`(?:image:|docker build .* -t) (\S+)`)
	for _, name := range []string{"Dockerfile", "README.md", "compose.yaml", "kubernetes.yaml"} {
		found := image.FindAllSubmatch(readDeployed(t, name), -1)
		if len(found) == 0 {
			t.Errorf("%s names no image", name)
		}
		for _, f := range found {
			if string(f[1]) != "mw:1" {
				t.Errorf("%s: image %s, want mw:1", name, f[1])
			}
		}
	}
}

// systemd stops a service when one of its processes is killed because memory is short.
func TestACommandOutOfMemoryLeavesTheWorkerRunning(t *testing.T) {
	if !strings.Contains(string(readDeployed(t, "mw-worker.service")), "\nOOMPolicy=continue\n") {
		t.Error("mw-worker.service lacks OOMPolicy=continue")
	}
}

// TestSystemdTakesTheUnits has systemd read the units, with a program that is there.
func TestSystemdTakesTheUnits(t *testing.T) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("no systemd here")
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	args := []string{"verify", "--man=no"}
	for _, p := range units(t) {
		unit := bytes.Replace(readDeployed(t, p.file), []byte("/usr/local/bin/mw"), []byte(program), 1)
		args = append(args, filepath.Join(dir, p.file))
		if err := os.WriteFile(args[len(args)-1], unit, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.CommandContext(t.Context(), analyze, args...).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}
