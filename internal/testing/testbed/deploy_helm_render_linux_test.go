package testbed

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

// helmPackage is the conda-forge package of Helm.
const helmPackage = "kubernetes-helm=4"

// optionalChartValues sets the optional values that chartValues omits.
const optionalChartValues = `
imagePullSecrets: [{name: registry}]
service: {type: LoadBalancer, annotations: {team: data}}
server:
  storage: {className: fast}
  env: [{name: MW_MASTER_RETENTION, value: 48h}]
  pod: {nodeSelector: {disk: ssd}}
s3: {url: "s3://bucket/mw", endpoint: "http://s3:9000", region: eu-west-1, secret: s3}
ingress: {enabled: true, host: mw.example.com, className: nginx, tlsSecret: tls, annotations: {team: data}}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
pools:
  default: null
  mail:
    args: [--label=zone=a]
    env: [{name: MW_WORKER_DRAIN_TIMEOUT, value: 1m}]
    envFrom: [{secretRef: {name: mail}}]
`

// The packaged chart passes Helm's linter, and renders the objects that its values select.
func TestInteropHelmRendersChart(t *testing.T) {
	helm, chart := installHelm(t), packageChart(t)
	t.Parallel()
	always := []string{
		"StatefulSet mw-server", "PodDisruptionBudget mw-server", "Service mw-server", "Service mw-api",
		"Deployment mw-setup", "ServiceAccount mw-setup", "Role mw-setup", "RoleBinding mw-setup",
		"Secret mw-ca", "Secret mw-join",
	}
	monitoring := []string{"ServiceMonitor mw-metrics", "PrometheusRule mw-alerts", "Secret mw-prometheus", "Service mw-workers"}
	tests := []struct {
		name, values string
		want         []string
	}{
		{name: "defaults", want: []string{"Deployment mw-worker-default"}},
		{name: "two pools", values: chartValues, want: slices.Concat(monitoring, []string{
			"Deployment mw-worker-default", "Deployment mw-worker-python", "ScaledObject mw-worker-python",
			"Secret mw-pool-python-11a4a6", "Ingress mw-api",
		})},
		{name: "optional values", values: optionalChartValues, want: slices.Concat(monitoring, []string{
			"Deployment mw-worker-mail", "Ingress mw-api",
		})},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			values := filepath.Join(t.TempDir(), "values.yaml")
			if err := os.WriteFile(values, []byte(tt.values), 0o600); err != nil {
				t.Fatal(err)
			}
			commandOutput(t, exec.Command(helm, "lint", "--strict", chart, "--values", values))
			got := objectNames(t, commandOutput(t, exec.Command(helm, "template", "mw", chart, "--values", values)))
			want := slices.Sorted(slices.Values(slices.Concat(always, tt.want)))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("objects (-want +got):\n%s", diff)
			}
		})
	}
}

// Wrong values fail before anything is installed, with an error that names them.
func TestInteropHelmRejectsWrongValues(t *testing.T) {
	helm, chart := installHelm(t), packageChart(t)
	t.Parallel()
	for values, want := range map[string]string{
		"replicas=3":                                              "replicas",
		"server=null":                                             "missing property 'server'",
		"server.storage=null":                                     "missing property 'storage'",
		"service=null":                                            "missing property 'service'",
		"ingress=null":                                            "missing property 'ingress'",
		"serviceMonitor=null":                                     "missing property 'serviceMonitor'",
		"hosts={mw.example.com:443}":                              "/hosts/0",
		"s3.url=bucket":                                           "/s3/url",
		"s3.region=eu-west-1":                                     "s3.url",
		"ingress.enabled=true":                                    "ingress.host",
		"pools.GPU.slots=1":                                       "GPU",
		"pools.default.slots=0":                                   "/pools/default/slots",
		"pools.default.queue=mail":                                "queue",
		"pools.mail.command={python}":                             "image",
		"pools.default.keda.max=3":                                "keda.prometheus",
		"pools.default.pod.containers[0].name=a":                  "/pools/default/pod/containers",
		"pools.default.passEnv={MW_TOKEN}":                        "never passes its MW_ variables",
		"podSecurity=privileged":                                  "/podSecurity",
		"tokens.shop.role=root":                                   "/tokens/shop/role",
		"tokens.shop.for={alice}":                                 "tokens.shop.for needs the role viewer or worker",
		"tokens.shop.handlers={a b}":                              "/tokens/shop/handlers/0",
		"tokens.a.role=admin,tokens.a.queues={b}":                 "need the role user or worker",
		"sso.issuer=https://id.example.com":                       "single sign-on needs sso.clientId",
		"setup.serviceAccount.create=false":                       "setup.serviceAccount needs create or name",
		"pools.a.image=a,pools.a.command={a},pools.a.passEnv={A}": "remove passEnv",
	} {
		out, err := exec.Command(helm, "template", "mw", chart, "--set", values).CombinedOutput()
		if _, message, _ := strings.Cut(string(out), "Error: "); err == nil || !strings.Contains(message, want) {
			t.Errorf("--set %s: got %v and %q, want an error with %q", values, err, message, want)
		}
	}
}

// installHelm returns the path of Helm. It installs none of the large programs that a node needs.
func installHelm(t *testing.T) string {
	t.Helper()
	reference.Interop(t)
	return testenv.Conda(t, "helm", "helm", helmPackage)
}

// packageChart packages the chart as a release does, and returns the archive's path.
func packageChart(t *testing.T) string {
	t.Helper()
	chart := filepath.Join(t.TempDir(), "chart.tgz")
	script := exec.Command(filepath.Join(Repository(t), "deploy", "packages", "chart.sh"), "1.0.0+g0123", chart)
	script.Env = append(os.Environ(), "SOURCE_DATE_EPOCH=0")
	commandOutput(t, script)
	return chart
}

// commandOutput runs a command that must succeed, and returns its standard output.
func commandOutput(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}

// objectNames returns "KIND NAME" for each object in a manifest, sorted. Unlike Helm, it rejects duplicate keys.
func objectNames(t *testing.T, manifest []byte) (names []string) {
	t.Helper()
	decoder := yaml.NewDecoder(bytes.NewReader(manifest))
	for {
		var object struct {
			Kind     string
			Metadata struct{ Name string }
			Rest     map[string]any `yaml:",inline"` // The decoder checks only the keys that it decodes.
		}
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			slices.Sort(names)
			return names
		}
		if err != nil {
			t.Fatalf("parse the rendered chart: %v", err)
		}
		names = append(names, object.Kind+" "+object.Metadata.Name)
	}
}
