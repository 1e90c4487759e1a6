package testbed

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const conventionalValues = `
fullnameOverride: queue
image: registry.example.com:5000/mw:old@sha256:00
imageTag: new
imagePullPolicy: Never
commonLabels: {team: data, app.kubernetes.io/name: shop}
commonAnnotations: {contact: data}
podLabels: {tier: all}
podAnnotations: {mesh: "off"}
containerSecurityContext: {runAsGroup: 5}
secrets: {labels: {backup: "no"}, annotations: {kind: any}}
service: {labels: {exposed: "yes"}}
server:
  podLabels: {tier: servers}
  serviceAccount: {create: true, annotations: {role: store}}
  containerSecurityContext: {readOnlyRootFilesystem: false}
setup:
  serviceAccount: {create: false, name: installer}
  resources: {limits: {memory: 1Gi}}
tokens:
  shop: {annotations: {kind: shop}}
ingress: {enabled: true, host: mw.example.com}
sso: {issuer: "https://id.example.com", clientId: mw, clientSecret: {name: provider}, rules: [group=a role=admin]}
serviceMonitor: {enabled: true, labels: {app.kubernetes.io/instance: prometheus}}
networkPolicy: {enabled: true}
pools:
  default: {serviceAccount: {name: existing}}
  mail: {image: shop, imageTag: "7", imagePullPolicy: Always, command: [worker], serviceAccount: {create: true}}
`

// The usual values of a chart reach their objects, whether the chart is installed alone or as a dependency.
func TestInteropHelmFollowsConventions(t *testing.T) {
	helm, chart := installHelm(t), packageChart(t)
	t.Parallel()
	parent := t.TempDir()
	commandOutput(t, exec.Command("install", "-D", chart, filepath.Join(parent, "charts", "mw.tgz")))
	const parentChart = "{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: mw, version: 1.0.0, alias: jobs, condition: jobs.enabled}]}"
	if err := os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(parentChart), 0o600); err != nil {
		t.Fatal(err)
	}
	if objects := renderObjects(t, helm, parent, "jobs: {enabled: false}"); len(objects) != 0 {
		t.Errorf("a disabled dependency has %d objects", len(objects))
	}
	// An alias alone keeps the immutable selectors of 1.5.0.
	renderObjects(t, helm, parent, "").check(t, "StatefulSet mw-server", "spec selector matchLabels app.kubernetes.io/name", "mw")
	nested := "global: {a: b}\njobs:\n  enabled: true" + strings.ReplaceAll(conventionalValues, "\n", "\n  ")

	const pod, container = "spec template spec ", "spec template spec containers 0 "
	// With fullnameOverride, the alias is in the selectors, so that two aliases do not select each other's pods.
	for chartName, objects := range map[string]chartObjects{
		"mw":   renderObjects(t, helm, chart, conventionalValues),
		"jobs": renderObjects(t, helm, parent, nested),
	} {
		objects.check(t, "Service queue-api", "spec selector app.kubernetes.io/name", chartName)
		for name := range objects {
			objects.check(t, name, "metadata labels team", "data")
			objects.check(t, name, "metadata labels app.kubernetes.io/name", chartName)
			objects.check(t, name, "metadata labels app.kubernetes.io/version", "1.0.0_g0123")
			objects.check(t, name, "metadata annotations contact", "data")
			if strings.HasPrefix(name, "Deployment") || strings.HasPrefix(name, "StatefulSet") {
				objects.check(t, name, "spec template metadata labels app.kubernetes.io/name", chartName)
				objects.check(t, name, "spec template metadata labels team", "data")
				objects.check(t, name, "spec template metadata annotations mesh", "off")
				objects.check(t, name, container+"securityContext runAsGroup", "5")
				objects.check(t, name, container+"securityContext allowPrivilegeEscalation", "false")
			}
		}
		for _, row := range [][3]string{
			{"StatefulSet queue-server", "spec template metadata labels tier", "servers"},
			{"StatefulSet queue-server", pod + "serviceAccountName", "queue-server"},
			{"StatefulSet queue-server", container + "image", "registry.example.com:5000/mw:new"},
			{"StatefulSet queue-server", container + "securityContext readOnlyRootFilesystem", "false"},
			{"ServiceAccount queue-server", "metadata annotations role", "store"},
			{"Service queue-api", "metadata labels exposed", "yes"},
			{"Secret queue-ca", "metadata labels backup", "no"},
			{"Secret queue-token-shop", "metadata annotations kind", "shop"},
			{"ServiceMonitor queue-metrics", "metadata labels app.kubernetes.io/instance", "prometheus"},
			{"RoleBinding queue-setup", "subjects 0 name", "installer"},
			{"Deployment queue-setup", pod + "serviceAccountName", "installer"},
			{"Deployment queue-setup", pod + "initContainers 0 imagePullPolicy", "Never"},
			{"Deployment queue-setup", container + "resources limits memory", "1Gi"},
			{"Deployment queue-setup", container + "args 2", "--redirect-url=https://mw.example.com/"},
			{"Deployment queue-worker-default", "spec template metadata labels tier", "all"},
			{"Deployment queue-worker-default", pod + "serviceAccountName", "existing"},
			{"Deployment queue-worker-default", container + "image", "registry.example.com:5000/mw:new"},
			{"Deployment queue-worker-mail", pod + "serviceAccountName", "queue-worker-mail"},
			{"Deployment queue-worker-mail", container + "image", "shop:7"},
			{"Deployment queue-worker-mail", container + "imagePullPolicy", "Always"},
			{"ServiceAccount queue-worker-mail", "metadata namespace", "default"},
		} {
			objects.check(t, row[0], row[1], row[2])
		}
	}

	if readme := commandOutput(t, exec.Command(helm, "show", "readme", chart)); !bytes.Contains(readme, []byte("helm install")) {
		t.Errorf("the chart's README has no installation steps:\n%s", readme)
	}
}

// chartObjects holds rendered objects by "KIND NAME".
type chartObjects map[string]*yaml.Node

// renderObjects renders the release "mw". It fails if Helm prints a warning.
func renderObjects(t *testing.T, helm, chart, values string) chartObjects {
	t.Helper()
	var stderr bytes.Buffer
	render := exec.Command(helm, "template", "mw", chart, "--namespace", "default", "--values", "-")
	render.Stdin, render.Stderr = strings.NewReader(values), &stderr
	manifest, err := render.Output()
	if err != nil || stderr.Len() > 0 {
		t.Fatalf("%v: %v\n%s", render, err, &stderr)
	}
	objects := make(chartObjects)
	for decoder := yaml.NewDecoder(bytes.NewReader(manifest)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatalf("parse the rendered chart: %v", err)
		}
		objects[fieldText(&document, "kind")+" "+fieldText(&document, "metadata name")] = &document
	}
}

func (o chartObjects) decode(t *testing.T, name string, into any) {
	t.Helper()
	if o[name] == nil {
		t.Fatalf("the chart has no %s", name)
	}
	if err := o[name].Decode(into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func (o chartObjects) check(t *testing.T, name, path, want string) {
	t.Helper()
	o.decode(t, name, new(any))
	if got := fieldText(o[name], path); got != want {
		t.Errorf("%s: %s = %s, want %s", name, path, got, want)
	}
}

// fieldText returns the value at a path of keys and indexes, which spaces separate.
func fieldText(document *yaml.Node, path string) string {
	var value any
	if err := document.Decode(&value); err != nil {
		return err.Error()
	}
	for key := range strings.FieldsSeq(path) {
		fields, _ := value.(map[string]any)
		if list, ok := value.([]any); ok {
			fields = make(map[string]any)
			for i, element := range list {
				fields[fmt.Sprint(i)] = element
			}
		}
		value = fields[key]
	}
	return fmt.Sprint(value)
}
