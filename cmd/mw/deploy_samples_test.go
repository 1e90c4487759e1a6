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
	"time"

	"github.com/urfave/cli/v2"

	"github.com/mwqueue/mw/cmd/mw/internal/daemoncmd"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
)

// Every command line in the samples in deploy/ yields a valid configuration, given the environment
// variables that its sample sets.
func TestDeploySamplesAreValid(t *testing.T) {
	variables := knownVariables()
	roles := map[string]int{}
	for _, p := range deployments(t) {
		roles[p.args[0]]++
		t.Run(filepath.Base(p.file)+"/"+p.args[0], func(t *testing.T) {
			for name, value := range p.env {
				if !slices.Contains(variables, name) {
					t.Errorf("unknown variable %s", name)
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
				t.Error("would exit if the servers start later; want MW_CONNECT_TIMEOUT=0")
			}
			if len(service.Servers) == 0 {
				t.Error("no servers")
			}
			if p.args[0] == "worker" && p.stop <= w.StopGrace {
				t.Errorf("killed %s after SIGTERM, but its commands may take %s", p.stop, w.StopGrace)
			}
		})
	}
	if want := (map[string]int{"server": 2, "master": 1, "worker": 1}); !maps.Equal(roles, want) {
		t.Errorf("found %v, want %v", roles, want)
	}
}

// knownVariables returns the environment variables of all flags, plus MW_DATA.
func knownVariables() []string {
	names := []string{"MW_DATA"}
	for _, line := range offers() {
		if name, _, ok := strings.Cut(line, "="); ok && strings.HasPrefix(name, "MW_") {
			names = append(names, name)
		}
	}
	return names
}

// start parses the process's command line and builds its configuration, without running it.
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

// All samples use the same tagged image. Without a tag, Kubernetes would pull the image at every
// start, even if it was built on the node.
func TestDeployNamesOneImage(t *testing.T) {
	image := regexp.MustCompile(`(?:image:|docker build .* -t) (\S+)`)
	for _, name := range []string{"Dockerfile", "README.md", "compose.yaml", "kubernetes.yaml", "helm/values.yaml"} {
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

// Every sample drains its workers for the same time, and then allows the longest grace period of a task.
func TestDeploySamplesStopTasksAlike(t *testing.T) {
	drain := regexp.MustCompile(`MW_WORKER_DRAIN_TIMEOUT(=|: |, value: |" "value" ")10m\b`)
	for name, limit := range map[string]string{
		"mw-worker.service":         "TimeoutStopSec=71min",
		"compose.yaml":              "stop_grace_period: 71m",
		"kubernetes.yaml":           "terminationGracePeriodSeconds: 4260",
		"helm/templates/pools.yaml": "terminationGracePeriodSeconds: 4260",
	} {
		if text := readDeployed(t, name); !drain.Match(text) || !bytes.Contains(text, []byte(limit)) {
			t.Errorf("%s lacks a drain timeout of 10 minutes, or %q", name, limit)
		}
	}
}

// systemd-analyze accepts the units. The program's path is replaced by a file that exists.
func TestSystemdAcceptsUnits(t *testing.T) {
	t.Parallel()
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

// A deployed value describes a process that one of the samples in deploy/ starts.
type deployed struct {
	file string
	args []string          // the arguments, without "mw"
	env  map[string]string // the variables that the sample sets
	stop time.Duration     // the time between SIGTERM and SIGKILL
}

// deployments returns the processes of zoo.cfg and the units. Package testbed runs the container samples.
func deployments(t *testing.T) []deployed {
	t.Helper()
	all := []deployed{{file: "zoo.cfg", args: []string{"server", "--config", deployFile("zoo.cfg"), "--id", "1", "--data", t.TempDir()}}}
	return append(all, units(t)...)
}

func deployFile(name string) string { return filepath.Join("..", "..", "deploy", name) }

func readDeployed(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(deployFile(name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// units returns the processes of the systemd units.
func units(t *testing.T) (all []deployed) {
	t.Helper()
	for _, role := range []string{"server", "master", "worker"} {
		p := deployed{file: "mw-" + role + ".service", env: map[string]string{}, stop: 90 * time.Second}
		for line := range strings.Lines(string(readDeployed(t, p.file))) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			switch key {
			case "ExecStart":
				p.args = strings.Fields(value)[1:]
			case "Environment":
				for _, one := range strings.Fields(value) {
					name, value, _ := strings.Cut(one, "=")
					p.env[name] = value
				}
			case "TimeoutStopSec":
				p.stop = parseDuration(t, strings.Replace(value, "min", "m", 1))
			}
		}
		all = append(all, p)
	}
	return all
}

func parseDuration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}
