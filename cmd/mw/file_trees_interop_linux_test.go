package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/zkserver/reference"
)

// TestInteropTreesMatchTar sends generated trees along every path that files can take, and compares the
// results with a copy that GNU tar has made.
func TestInteropTreesMatchTar(t *testing.T) {
	reference.Need(t)
	reference.Install(t, "/usr/bin/curl", "curl")
	p := scripts("testdata/trees")
	setUp := p.Setup
	p.Setup = func(env *testscript.Env) error {
		for seed := range uint64(5) {
			dir := filepath.Join(env.WorkDir, "tree", fmt.Sprint("seed", seed))
			if err := writeRandomTree(rand.New(rand.NewPCG(seed, 0)), dir); err != nil {
				return err
			}
		}
		return setUp(env)
	}
	testscript.Run(t, p)
}

func randomChoice[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// writeRandomTree creates directories, files, hard links and symbolic links that stay inside top.
func writeRandomTree(r *rand.Rand, top string) error {
	names := []string{"a", "a.b", "a b", "A", "-n", "é", "e\u0301", "\xff\xfe", "new\nline", `b\*"'`, "..x", "%2F?#", strings.Repeat("long", 60)}
	dirs, files := []string{top}, []string{top + "/first"}
	all := slices.Concat(dirs, files)
	err := errors.Join(os.MkdirAll(top, 0o755), os.WriteFile(files[0], nil, 0o644))
	for err == nil && len(all) < 40 {
		dir := randomChoice(r, dirs...)
		name := dir + "/" + randomChoice(r, names...)
		if slices.Contains(all, name) {
			continue
		}
		switch r.IntN(5) {
		case 0:
			dirs, err = append(dirs, name), os.Mkdir(name, 0o755)
		case 1:
			err = os.Link(randomChoice(r, files...), name)
		case 2:
			target, _ := filepath.Rel(dir, randomChoice(r, all...))
			detour := "../" + filepath.Base(dir) + "/"
			err = os.Symlink(randomChoice(r, "", "./", ".//", detour+detour)+target+randomChoice(r, "", "", "/", "-dangling"), name)
		default:
			content := strings.Repeat(randomChoice(r, "x", "\x00"), randomChoice(r, 0, 1, 512, 70_000))
			files, err = append(files, name), os.WriteFile(name, []byte(content), 0o644)
		}
		all = append(all, name)
	}
	for _, name := range files {
		err = errors.Join(err, unix.Chmod(name, 0o400|r.Uint32N(0o400)))
	}
	for _, name := range dirs {
		err = errors.Join(err, unix.Chmod(name, 0o500|r.Uint32N(0o2000)))
	}
	for _, name := range all {
		at := unix.Timespec{Sec: randomChoice(r, 0, r.Int64N(1<<31), 1e10), Nsec: randomChoice(r, 0, r.Int64N(1e9))}
		if r.IntN(10) == 0 {
			at = unix.Timespec{Sec: -r.Int64N(1e9)}
		}
		err = errors.Join(err, unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW))
	}
	return err
}
