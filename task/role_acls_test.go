package task

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Every exported function or constant whose name ends in Path must have an entry in accessTable.
func TestEveryPathHasAccessEntry(t *testing.T) {
	const id = ID("task-0000000042")
	paths := map[string]string{
		"MasterPath": MasterPath, "WorkersPath": WorkersPath, "TasksPath": TasksPath, "AssignPath": AssignPath,
		"Path": Path(id), "AttemptPath": AttemptPath(id, 3), "StatusPath": StatusPath(id),
		"WorkerPath": WorkerPath("w1-0badcafe"), "AssignmentsPath": AssignmentsPath("w1-0badcafe"), "AssignmentPath": AssignmentPath("w1-0badcafe", id),
		"KeysPath": KeysPath, "KeyPath": KeyPath("nightly"),
		"CancelPath": CancelPath("w1-0badcafe", id), "HistoryPath": HistoryPath, "HistoryBlockPath": HistoryBlockPath(3),
		"QueuesPath": QueuesPath, "QueuePath": QueuePath("gpu"), "LimitsPath": LimitsPath, "LimitPath": LimitPath("license"), "HeldPath": HeldPath(id),
		"SchedulesPath": SchedulesPath, "SchedulePath": SchedulePath("nightly"), "RetriesPath": RetriesPath,
		"TokensPath": TokensPath, "AccessPath": AccessPath, "LocksPath": LocksPath, "GroupsPath": GroupsPath,
	}
	for _, name := range exportedNames(t) {
		path, ok := paths[name]
		if _, listed := lookupAccess(path); strings.HasSuffix(name, "Path") && !ok {
			t.Errorf("%s is not in this test", name)
		} else if ok && !listed {
			t.Errorf("%s: accessTable has no row for %s", name, path)
		}
	}
}

// exportedNames lists the package's exported functions, constants and variables.
func exportedNames(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range f.Decls {
			switch decl := decl.(type) {
			case *ast.FuncDecl:
				if decl.Recv == nil && decl.Name.IsExported() {
					names = append(names, decl.Name.Name)
				}
			case *ast.GenDecl:
				for _, spec := range decl.Specs {
					if values, ok := spec.(*ast.ValueSpec); ok && values.Names[0].IsExported() {
						names = append(names, values.Names[0].Name)
					}
				}
			}
		}
	}
	return names
}

func TestAccessOf(t *testing.T) {
	for path, want := range map[string]Access{
		"/":                      {Read: RoleViewer, Create: RoleMaster, Delete: RoleMaster},
		PathPrefix:               AccessOf("/tasks/task-0000000042"), // the path passed to a sequential create, which has no number
		"/tasks/task-1/status":   {Read: RoleViewer, Write: RoleMaster},
		"/assign/w/task-1":       {Read: RoleViewer, Write: RoleWorker},
		"/assign/w/task-1/more":  defaultAccess,
		"/locks/nightly":         defaultAccess,
		"/locks/nightly/_c_lock": defaultAccess,
	} {
		if got := AccessOf(path); got != want {
			t.Errorf("AccessOf(%q) = %+v, want %+v", path, got, want)
		}
	}
}

var update = flag.Bool("update", false, "regenerate the table of permissions in the znode reference")

// docs/internals/znodes.md has a copy of accessTable, for operators who set ACLs by hand.
func TestAccessTableIsDocumented(t *testing.T) {
	const name, header = "../docs/internals/znodes.md", "| Znode | Read | Write | Create children | Delete children |\n|---|---|---|---|---|\n"
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(page), header)
	if !found {
		t.Fatalf("%s lacks the table\n%s", name, header)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	want := before + header
	for _, row := range accessTable {
		want += accessRow("`"+row.path+"`", row.Access)
	}
	want += accessRow("any other", defaultAccess) + "\n" + after
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run go test ./task -run AccessTable -update", name)
	}
}

func accessRow(znode string, a Access) string {
	return fmt.Sprintf("| %s | %s | %s | %s | %s |\n", znode, roleCell(a.Read), roleCell(a.Write), roleCell(a.Create), roleCell(a.Delete))
}

// roleCell formats a role as docs/internals/znodes.md does.
func roleCell(r Role) string {
	if r == 0 {
		return "–"
	}
	return r.String()
}

func TestRolesAreOrdered(t *testing.T) {
	for i, r := range Roles() {
		if got, err := ParseRole(r.String()); got != r || err != nil {
			t.Errorf("ParseRole(%q) = %v, %v", r, got, err)
		}
		for j, least := range Roles() {
			if got, want := r.Permits(least), i <= j; got != want {
				t.Errorf("%s.Permits(%s) = %v, want %v", r, least, got, want)
			}
		}
		if got, want := r.Permits(0), r == RoleServer; got != want {
			t.Errorf("%s.Permits(0) = %v, want true only for servers", r, got)
		}
		if Role(0).Permits(r) {
			t.Errorf("the zero Role has the permissions of a %s", r)
		}
	}
	if _, err := ParseRole(""); err == nil {
		t.Error("ParseRole accepted an empty name")
	}
}

func TestIdentitiesRoundTrip(t *testing.T) {
	ids := Identities{
		RoleServer: {"x509:CN=mw-server"},
		RoleWorker: {"x509:CN=mw-worker", "digest:worker:xZ1rGmMXlnWNbsCYbeIbiwZWMrE="},
	}
	const want = `{"server":["x509:CN=mw-server"],"worker":["x509:CN=mw-worker","digest:worker:xZ1rGmMXlnWNbsCYbeIbiwZWMrE="]}`
	if got := string(ids.Encode()); got != want {
		t.Errorf("Encode = %s, want %s", got, want)
	}
	got, err := ParseIdentities([]byte(`{"auditor":7,"viewer":[],` + want[1:]))
	if diff := cmp.Diff(ids, got); err != nil || diff != "" || !ids.Equal(got) {
		t.Errorf("ParseIdentities: %v, -want +got:\n%s", err, diff)
	}
	if got[RoleViewer] = []string{"ip:10.0.0.1"}; ids.Equal(got) {
		t.Error("Equal ignores an added viewer")
	}
}

// Malformed identities must be an error, because ignoring them would leave the queue unprotected.
func TestParseIdentitiesRejectsMalformedData(t *testing.T) {
	for data, want := range map[string]string{
		``:                         "want {",
		`[]`:                       "want {",
		`{}`:                       "server role has no identity",
		`{"master":["x509:CN=m"]}`: "server role has no identity",
		`{"server":"x509:CN=s"}`:   "of the server",
		`{"server":["CN=s"]}`:      "such as x509:CN=mw-server",
		`{"server":["x509:"]}`:     "such as x509:CN=mw-server",
		`{"server":["x509:` + strings.Repeat("s", 800) + `"]}`: "at most 800",
	} {
		if ids, err := ParseIdentities([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseIdentities(%.40s) = %v, %v; want an error with %q", data, ids, err, want)
		}
	}
}
