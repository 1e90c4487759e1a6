package main

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// Every run of mw executes the initializers of all linked packages, which delays short commands.
// Expensive values must therefore be built lazily.
func TestNoPackageTakesLongToStart(t *testing.T) {
	const most = 400 // the limit on allocations per package
	known := map[string]int{
		"github.com/gdamore/encoding":              1200, // a dependency of the terminal library
		"github.com/minio/minio-go/v7/pkg/s3utils": 2000, // the S3 library compiles its patterns at start-up
		"github.com/russross/blackfriday/v2":       1000, // excluded from release builds by the urfave_cli_no_docs tag
	}
	cmd := exec.Command("mw", "version")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	inits := regexp.MustCompile(`(?m)^init (\S+) .* (\d+) allocs$`).FindAllSubmatch(out, -1)
	if len(inits) < 20 {
		t.Fatalf("the init trace lists only %d packages: %s", len(inits), out)
	}
	for _, init := range inits {
		name := string(init[1])
		n, _ := strconv.Atoi(string(init[2]))
		if n > max(most, known[name]) {
			t.Errorf("%s makes %d allocations at each start of mw, want at most %d", name, n, most)
		}
	}
}
