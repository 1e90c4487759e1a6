package upgrade_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

const currentChart = "../../../deploy/helm"

// chartSamples are the values files that a release records. Together they must set every key of its schema.
// They include the limits of each range and pattern.
var chartSamples = map[string]string{
	"defaults.yaml": `
podSecurity: restricted
service: {type: NodePort}
pools:
  plain: {}
  application: {image: application:1, command: [worker]}
`,
	"everything.yaml": `
global: {parent: chart}
enabled: true
nameOverride: queue
fullnameOverride: mw
image: example.com/mw:1.5
imageTag: 1.6_rc-1@sha256:0123456789abcdef
imagePullPolicy: Always
kubectlImage: example.com/kubectl:1
imagePullSecrets: [{name: pull-secret}]
podSecurity: baseline
containerSecurityContext: {seLinuxOptions: {level: "s0:c1"}}
commonLabels: {example.com/common: common-label}
commonAnnotations: {example.com/common: common-note}
podLabels: {example.com/pod: pod-label}
podAnnotations: {example.com/pod: pod-note}
secrets: {labels: {example.com/secret: secret-label}, annotations: {example.com/secret: secret-note}}
hosts: [Load_balancer-1.example.com, 192.0.2.1, "2001:db8::1"]
service: {type: LoadBalancer, labels: {example.com/service: service-label}, annotations: {example.com/service: service-note}}
server:
  resources: {limits: {memory: 3Gi}}
  storage: {size: 1.5T, className: fast-disks}
  env: [{name: MW_MASTER_RETENTION, value: 48h}]
  volumeMounts: [{name: extra, mountPath: /extra-mount}]
  podLabels: {example.com/server: server-label}
  podAnnotations: {example.com/server: server-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c2"}}
  serviceAccount: {create: true, name: server-account, labels: {account: server}, annotations: {account: server-role}}
  pod: {nodeSelector: {role: server-nodes}, volumes: [{name: extra, emptyDir: {}}]}
setup:
  resources: {limits: {memory: 300Mi}}
  podLabels: {example.com/setup: setup-label}
  podAnnotations: {example.com/setup: setup-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c3"}}
  serviceAccount: {create: true, name: setup-account, labels: {account: setup}, annotations: {account: setup-role}}
  rbac: {create: true}
  pod: {nodeSelector: {role: setup-nodes}}
backup:
  claim: backup-claim
  schedule: 30 4 * * *
  keep: 1
  activeDeadlineSeconds: 1
  resources: {limits: {memory: 400Mi}}
  podLabels: {example.com/backup: backup-label}
  podAnnotations: {example.com/backup: backup-note}
  containerSecurityContext: {seLinuxOptions: {level: "s0:c4"}}
  serviceAccount: {create: true, name: backup-account, labels: {account: backup}, annotations: {account: backup-role}}
  rbac: {create: false}
  pod: {nodeSelector: {role: backup-nodes}}
recovery: {server: 2, backup: 20270105-030000, args: [--paused]}
s3: {url: "s3://bucket/prefix", endpoint: "http://s3.example.com:9000", region: eu-west-1, secret: s3-secret}
pools:
  default: null
  0-longest-pool-name1:
    replicas: 0
    slots: 1
    queues: [_Batch.1-a]
    args: [--offer=licenses=7]
    resources: {limits: {memory: 5Gi}}
    passEnv: [DATABASE_URL, "AWS_*"]
    passServiceAccountToken: true
    imageTag: pool-tag
    imagePullPolicy: Never
    podLabels: {example.com/pool: pool-label}
    podAnnotations: {example.com/pool: pool-note}
    containerSecurityContext: {seLinuxOptions: {level: "s0:c5"}}
    serviceAccount: {create: true, name: pool-account, labels: {account: pool}, annotations: {account: pool-role}}
    volumeMounts: [{name: scratch, mountPath: /scratch-mount}]
    pod: {volumes: [{name: scratch, hostPath: {path: /scratch-disk}}]}
  m:
    image: example.com/shop:7
    command: [shop-worker]
    args: [shop.tasks]
    keda: {min: 0, max: 1}
    env: [{name: MW_TOKEN, value: user-token}]
    envFrom: [{secretRef: {name: shop-secret}}]
tokens:
  0-the-longest-name-that-a-token-has1: {}
  shop:
    role: user
    owner: _shop.1@example-com
    queues: [_Batch.1-a]
    handlers: [shop.tasks:invoice]
    labels: {example.com/token: token-label}
    annotations: {example.com/token: token-note}
  support: {role: viewer, for: [shop]}
sso:
  issuer: https://id.example.com/realms/main
  clientId: mw-client
  clientSecret: {name: sso-secret, key: Client_secret-1.txt}
  redirectUrl: https://mw-1.example.com/
  rules: [group=platform role=admin, role=viewer domain=example.com]
networkPolicy:
  enabled: true
  apiFrom: [{podSelector: {matchLabels: {app: shop}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {name: monitoring}}}]
  hostsFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]
ingress:
  enabled: true
  host: mw-1.example.com
  className: ingress-class
  tlsSecret: ingress-secret
  labels: {example.com/ingress: ingress-label}
  annotations: {example.com/ingress: ingress-note}
serviceMonitor: {enabled: true, labels: {release: monitor-label}}
keda: {prometheus: "https://prometheus.example.com:9090"}
`,
}

func TestChartValuesAreKept(t *testing.T) {
	forEachRecording(t, withRecording("chart", releases[6:]), testChartValues)
}

// testChartValues checks that the Helm chart has the release's keys and defaults, and accepts its values files.
func testChartValues(t *testing.T, r recorded) {
	if recording() {
		r.pack(t, r.extractChart(t), "chart", "values.yaml", "values.schema.json")
		for name, text := range chartSamples {
			r.write(t, "chart/samples/"+name, strings.TrimPrefix(text, "\n"))
		}
	}
	released, current := readChart(t, r.path("chart")), readChart(t, currentChart)

	keys, releasedKeys := make(nameSet), make(nameSet)
	keys.addSchemaKeys("", current.schema)
	releasedKeys.addSchemaKeys("", released.schema)
	for _, key := range slices.Sorted(maps.Keys(releasedKeys)) {
		if !keys[key] {
			t.Errorf("values.schema.json lacks the key %s", key)
		}
	}

	unused := maps.Clone(releasedKeys)
	for _, file := range r.chartSampleFiles(t) {
		values := readValues(t, file)
		for name, c := range map[string]chart{"the release": released, "the working tree": current} {
			if err := c.schema.Validate(mergeValues(c.defaults, values)); err != nil {
				t.Errorf("the chart of %s rejects %s: %v", name, file, err)
			}
		}
		unused.deleteSetKeys("", released.schema, values)
	}
	if len(unused) > 0 {
		t.Errorf("no sample sets %q; add those keys to chartSamples", slices.Sorted(maps.Keys(unused)))
	}

	released.defaults["kubectlImage"] = current.defaults["kubectlImage"] // Its version follows Kubernetes.
	if diff := firstDifference(released.defaults, current.defaults); diff != "" {
		t.Errorf("values.yaml has changed a default: %s", diff)
	}
}

// extractChart returns a directory with the release's chart.
func (r recorded) extractChart(t *testing.T) string {
	dir := t.TempDir()
	check(t, upgrade.Extract(string(r)+":deploy", dir)) // The chart has a symbolic link to alerts.yml.
	return filepath.Join(dir, "helm")
}

func (r recorded) chartSampleFiles(t *testing.T) []string {
	files := must(filepath.Glob(r.path("chart/samples/*.yaml")))(t)
	if len(files) == 0 {
		t.Fatalf("%s has no values files", r.path("chart/samples"))
	}
	return files
}

// A chart holds the files with which Helm completes and validates a user's values.
type chart struct {
	defaults map[string]any
	schema   *jsonschema.Schema
}

func readChart(t *testing.T, dir string) chart {
	schema := must(jsonschema.NewCompiler().Compile(filepath.Join(dir, "values.schema.json")))(t)
	return chart{readValues(t, filepath.Join(dir, "values.yaml")), schema}
}

// readValues decodes a YAML file into the types of JSON.
func readValues(t *testing.T, file string) (values map[string]any) {
	var parsed any
	check(t, yaml.Unmarshal(must(os.ReadFile(file))(t), &parsed))
	check(t, json.Unmarshal(must(json.Marshal(parsed))(t), &values))
	return values
}

// mergeValues completes values as Helm does: it merges maps, and a null removes the default.
func mergeValues(defaults, values map[string]any) map[string]any {
	merged := maps.Clone(defaults)
	for key, value := range values {
		inner, isMap := value.(map[string]any)
		innerDefaults, hasMap := defaults[key].(map[string]any)
		switch {
		case value == nil:
			delete(merged, key)
		case isMap && hasMap:
			merged[key] = mergeValues(innerDefaults, inner)
		default:
			merged[key] = value
		}
	}
	return merged
}

// schemaMembers returns the schemas of an object's keys. The key "*" stands for the keys that the user chooses.
func schemaMembers(schema *jsonschema.Schema) map[string]*jsonschema.Schema {
	if schema.Ref != nil {
		return schemaMembers(schema.Ref)
	}
	members := make(map[string]*jsonschema.Schema)
	maps.Copy(members, schema.Properties)
	if others, ok := schema.AdditionalProperties.(*jsonschema.Schema); ok {
		members["*"] = others
	}
	maps.DeleteFunc(members, func(_ string, s *jsonschema.Schema) bool { return s.Bool != nil && !*s.Bool })
	return members
}

// addSchemaKeys adds the path of every key that a schema allows, such as ".pools.*.slots".
func (s nameSet) addSchemaKeys(path string, schema *jsonschema.Schema) {
	for key, member := range schemaMembers(schema) {
		s.add(path + "." + key)
		s.addSchemaKeys(path+"."+key, member)
	}
}

// deleteSetKeys deletes the paths from [nameSet.addSchemaKeys] that a value sets.
func (s nameSet) deleteSetKeys(path string, schema *jsonschema.Schema, value any) {
	members := schemaMembers(schema)
	object, _ := value.(map[string]any)
	for key, inner := range object {
		if members[key] == nil {
			key = "*"
		}
		if members[key] != nil {
			delete(s, path+"."+key)
			s.deleteSetKeys(path+"."+key, members[key], inner)
		}
	}
}
