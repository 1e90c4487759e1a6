package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/rogpeppe/go-internal/testscript"
)

// TestInteropSlurmTools runs workflow tools that were written for Slurm, with the scripts in
// testdata/slurm-tools. Each script checks a success, a failure and a cancellation.
func TestInteropSlurmTools(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	conda, debian := filepath.Join(cache, "mw-test", "slurm-tools-conda"), filepath.Join(cache, "mw-test", "slurm-tools-debian")
	var groups sync.WaitGroup // The scripts for one source of packages run while the other source is still installing.
	defer groups.Wait()
	groups.Go(func() {
		t.Run("conda-forge", func(t *testing.T) {
			if _, err := exec.LookPath("micromamba"); err != nil {
				t.Skip("requires micromamba; not tested: submitit, dask-jobqueue and parsl")
			}
			installInto(t, conda, `micromamba create --yes --quiet --prefix "$0" --channel conda-forge submitit dask-jobqueue parsl`)
			runSlurmTools(t, conda+"/bin", "", "submitit", "dask", "parsl")
		})
	})
	groups.Go(func() {
		t.Run("debian", func(t *testing.T) {
			reference.Install(t, "/usr/lib/R/site-library/batchtools", append(strings.Fields(snakemakeDependencies), "r-cran-batchtools")...)
			reference.Install(t, "/usr/lib/python3/dist-packages/throttler", strings.Fields(snakemakeDependencies)...)
			installInto(t, debian, `mkdir -p "$0"; cd "$0"; apt-get download snakemake python3-smart-open; for p in *.deb; do dpkg-deb -x $p .; done`)
			runSlurmTools(t, debian+"/usr/bin", debian+"/usr/lib/python3/dist-packages", "snakemake", "batchtools")
		})
	})
}

// Debian's snakemake and python3-smart-open are only unpacked, because installing them would add 600 MB
// of optional cloud libraries. snakemakeDependencies lists their other dependencies.
const snakemakeDependencies = `python3-appdirs python3-configargparse python3-connection-pool python3-datrie python3-docutils python3-git
	python3-humanfriendly python3-jinja2 python3-jsonschema python3-nbformat python3-pkg-resources python3-psutil python3-pulp python3-ratelimiter
	python3-requests python3-retry python3-stopit python3-tabulate python3-throttler python3-toposort python3-wrapt python3-yaml`

// installInto runs a shell script that fills the directory $0, unless an earlier run has completed it.
func installInto(t *testing.T, dir, script string) {
	t.Helper()
	script = `[ -e "$0/complete" ] && exit; rm -rf "$0"; ` + script + `; touch "$0/complete"`
	if out, err := exec.Command("sh", "-ec", script, dir).CombinedOutput(); err != nil {
		t.Fatalf("install into %s: %v\n%s", dir, err, out)
	}
}

func runSlurmTools(t *testing.T, bin, pythonPath string, tools ...string) {
	p := scripts("")
	for _, tool := range tools {
		p.Files = append(p.Files, filepath.Join("testdata", "slurm-tools", tool+".txt"))
	}
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		err := setup(env)
		env.Setenv("PATH", env.WorkDir+"/bin:"+bin+":"+env.Getenv("PATH"))
		env.Setenv("PYTHONPATH", pythonPath)
		env.Setenv("HOME", env.WorkDir)
		env.Setenv("MW_USER", "tester")
		env.Setenv("MW_SESSION_TIMEOUT", "40s") // so that the commands survive a slow disk
		return err
	}
	testscript.Run(t, p)
}
