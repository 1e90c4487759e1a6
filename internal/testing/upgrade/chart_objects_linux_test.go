package upgrade_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
	"go.yaml.in/yaml/v3"
)

// The templates have defaults of their own, such as a pool's slots, and can ignore a key that the schema accepts.
// With a release's values files, the working tree's chart must render every field that the release's chart renders.
func TestInteropHelmChartKeepsReleasedObjects(t *testing.T) {
	reference.Interop(t)
	helm := testenv.Conda(t, "helm", "helm", "kubernetes-helm=4")
	forEachRecording(t, withRecording("chart", releases[6:]), func(t *testing.T, r recorded) {
		released := r.extractChart(t)
		for _, values := range r.chartSampleFiles(t) {
			want, got := renderChart(t, helm, released, values), renderChart(t, helm, currentChart, values)
			if !want["StatefulSet/mw-server .spec.replicas = 3"] {
				t.Fatalf("%s: the release's chart has no servers", values)
			}
			for _, field := range slices.Sorted(maps.Keys(want)) {
				if !got[field] && !changeableFields.MatchString(field) {
					t.Errorf("%s: missing: %s", values, field)
				}
			}
		}
	})
}

// changeableFields matches what an upgrade is meant to replace: scripts and their variables, alerting rules, and
// the versions of kubectl and of the chart.
var changeableFields = regexp.MustCompile(`\n|^Deployment/mw-setup \S+\.env\[]|^PrometheusRule/\S+ \.spec|\.image = \S+/kubectl:v` +
	`|\.labels\.(app\.kubernetes\.io/version|helm\.sh/chart) = `)

// renderChart returns the values in a chart's objects, in the form "Service/mw-api .spec.ports[].port = 7181".
func renderChart(t *testing.T, helm, chart, values string) nameSet {
	render := exec.Command(helm, "template", "mw", chart, "--values", values)
	render.Stderr = t.Output()
	documents := yaml.NewDecoder(bytes.NewReader(must(render.Output())(t)))
	fields := make(nameSet)
	for {
		var object map[string]any
		err := documents.Decode(&object)
		if errors.Is(err, io.EOF) {
			return fields
		}
		check(t, err)
		metadata, _ := object["metadata"].(map[string]any)
		fields.addValues(fmt.Sprintf("%v/%v ", object["kind"], metadata["name"]), object)
	}
}

// addValues adds the path and the value of every scalar. It ignores the order of lists.
func (s nameSet) addValues(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, field := range value {
			s.addValues(path+"."+key, field)
		}
	case []any:
		for _, element := range value {
			s.addValues(path+"[]", element)
		}
	case nil:
	default:
		s.add(path, "=", value)
	}
}
