package repocheck

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/sys/metrics"
)

// An exporter is a section of the metrics page.
type exporter struct {
	title    string
	prefix   string // matches a metric's name
	packages string // matches the package that writes a metric
}

// exporters is in the order of the page. A metric belongs to the first exporter that matches it.
var exporters = []exporter{
	{"Master metrics", "mw_store_", "master/... internal/api/... internal/security/auth"},
	{"Worker metrics", "mw_worker_", "worker/..."},
	{"Task metrics", "mw_task_", "internal/store/taskmetrics"},
	{"Host metrics", "mw_host_", ""},
	{"Autoscaler metrics", "mw_autoscale_", ""},
	{"Certificate metrics", "mw_certificate_", ""},
}

// A metric is one use of [metrics.Page.Metric] in the source.
type metric struct {
	name, kind, help string
	labels           []string
}

// The metrics page lists every metric with its help string. The test reads the source instead of scraping processes,
// because many metrics and labels appear only during a failure.
func TestMetricsPage(t *testing.T) {
	const marker = "go test ./internal/testing/repocheck -run MetricsPage -update -->\n"
	name := filepath.Join(root, "docs", "reference", "metrics.md")
	page, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	head, _, found := strings.Cut(string(page), marker)
	if !found {
		t.Fatalf("%s has no line that ends with %s", name, marker)
	}
	want := head + marker + metricTables(t)
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run go test ./internal/testing/repocheck -run MetricsPage -update", name)
	}
}

func metricTables(t *testing.T) (text string) {
	rows := make([][]string, len(exporters))
	all := packages(t)
	for _, dir := range slices.Sorted(maps.Keys(all)) {
		if !slices.Contains(all[dir].Imports, module+"/internal/sys/metrics") {
			continue
		}
		for _, file := range parse(t, all[dir], all[dir].GoFiles, 0) {
			for _, m := range findMetrics(file) {
				i := slices.IndexFunc(exporters, func(e exporter) bool {
					return matches(dir, e.packages) || strings.HasPrefix(m.name, e.prefix)
				})
				if i < 0 || m.help == "" {
					t.Fatalf("%s: %s needs an entry in exporters, and a literal help string", dir, m.name)
				}
				rows[i] = append(rows[i], m.row())
			}
		}
	}
	for i, e := range exporters {
		if len(rows[i]) == 0 {
			t.Fatalf("the section %q is empty", e.title)
		}
		slices.Sort(rows[i])
		text += "\n## " + e.title + "\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n" + strings.Join(rows[i], "")
	}
	return text
}

var flagInText = regexp.MustCompile(`\B--?[a-z][a-z-]*`)

func (m metric) row() string {
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.name, m.kind, strings.Join(m.labels, ", "), flagInText.ReplaceAllString(m.help, "`$0`"))
}

// findMetrics returns mw's own metrics in a file. The labels are those of the values that follow a call of Metric.
// A helper such as each(NAME, HELP, …) has the type and labels of the preceding call of Metric, which is in its body.
func findMetrics(file *ast.File) (found []*metric) {
	current := new(metric)
	ast.Inspect(file, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || len(call.Args) < 2 {
			return true
		}
		name := constantText(call.Args[0])
		isOwn := strings.HasPrefix(name, "mw_")
		switch selected(call.Fun) {
		case "Metric":
			kind := strings.ToLower(strings.TrimSuffix(selected(call.Args[1]), "Kind"))
			current = &metric{name: name, kind: kind, help: constantText(call.Args[2])}
			if isOwn {
				found = append(found, current)
			}
		case "Value", "Histogram":
			current.labels = nil
			for i := 1; i < len(call.Args); i += 2 {
				current.labels = append(current.labels, "`"+constantText(call.Args[i])+"`")
			}
		case "":
			if isOwn {
				found = append(found, &metric{name, current.kind, constantText(call.Args[1]), current.labels})
			}
		}
		return true
	})
	return found
}

// selected returns y for the expression x.y, and "" for any other expression.
func selected(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		return s.Sel.Name
	}
	return ""
}

// constantText returns the value of a string literal, a sum of literals or a shared help string, and "" otherwise.
func constantText(e ast.Expr) string {
	if selected(e) == "TasksEnded" {
		return metrics.TasksEnded
	}
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return constantText(sum.X) + constantText(sum.Y)
	}
	if literal, ok := e.(*ast.BasicLit); ok {
		text, _ := strconv.Unquote(literal.Value) // a number has no text
		return text
	}
	return ""
}
