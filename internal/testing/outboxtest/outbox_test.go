package outboxtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestInteropOutbox(t *testing.T) {
	if os.Getenv("MW_INTEROP") == "" {
		t.Skip("needs PostgreSQL, Django and npm; set MW_INTEROP=1")
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("OUTBOX_POSTGRES", testenv.Postgres(t))
	t.Setenv("MW_BINARY", filepath.Join(root, "bin/mw"))
	typescript := compileTypeScript(t, root)
	t.Setenv("OUTBOX_TYPESCRIPT", filepath.Join(typescript, "build/test/programs/outbox.js"))
	t.Run("Go", func(t *testing.T) {
		run(t, exec.Command("go", "test", "-C", "databases", "-count=1", "-vet=off", "-gcflags=modernc.org/...=-N -l -dwarf=false"))
	})
	t.Run("Django", func(t *testing.T) {
		pytest := testenv.Conda(t, "outbox", "pytest", "python=3.14", "django=6.0", "psycopg", "pytest")
		run(t, exec.Command(pytest, "--tb=short", filepath.Join(root, "python/tests/outbox_cases.py")))
	})
	t.Run("TypeScript", func(t *testing.T) {
		run(t, in(typescript, "node", "--test", "--test-timeout=900000", "build/test/postgres/outbox.test.js"))
	})
	t.Run("ORMs", func(t *testing.T) { runGuideSamples(t, root, typescript) })
}

// compileTypeScript returns a compiled copy of the Node.js package. Concurrent tests recompile the original.
func compileTypeScript(t *testing.T, root string) string {
	dir := t.TempDir()
	const script = `tar -C "$1" --exclude=./node_modules --exclude=./dist --exclude=./build -cf - . | tar -xf -
		node prepare.js
		node_modules/.bin/tsc --project tsconfig.test.json`
	run(t, in(dir, "sh", "-ec", script, "sh", filepath.Join(root, "typescript")))
	return dir
}

var guideSample = regexp.MustCompile("(?s)```ts\n// (\\S+)\n(.*?)```")

// runGuideSamples compiles the guide's TypeScript files into the project in testdata, and runs that project.
func runGuideSamples(t *testing.T, root, typescript string) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	project := t.TempDir()
	check(os.CopyFS(project, os.DirFS("testdata/orms")))
	guide, err := os.ReadFile(filepath.Join(root, "docs/guides/outbox.md"))
	check(err)
	for _, sample := range guideSample.FindAllSubmatch(guide, -1) {
		check(os.WriteFile(filepath.Join(project, string(sample[1])), sample[2], 0o600))
	}
	run(t, in(project, "npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"))
	check(os.Symlink(typescript, filepath.Join(project, "node_modules/mwqueue")))

	t.Setenv("PRISMA_SCHEMA_ENGINE_BINARY", "/bin/false") // Prisma would download this engine, which only migrations need.
	t.Setenv("CHECKPOINT_DISABLE", "1")
	run(t, in(project, "node_modules/.bin/prisma", "generate"))
	run(t, in(project, filepath.Join(typescript, "node_modules/.bin/tsc")))
	t.Setenv("PGHOST", testenv.Postgres(t))
	t.Setenv("PGUSER", "mw")
	t.Setenv("PGDATABASE", "postgres")
	run(t, in(project, "node", "build/main.js"))
}

// in returns a command that runs in a directory.
func in(dir, program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	return cmd
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
