package testbed

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

// A networkPolicy holds the fields of Kubernetes's resource that the tests use.
type networkPolicy struct {
	Spec struct {
		Ingress []struct {
			Ports []struct {
				Port    int
				EndPort int `yaml:"endPort"`
			}
			From []struct {
				IPBlock struct{ CIDR string } `yaml:"ipBlock"`
				Pods    struct {
					Labels map[string]string `yaml:"matchLabels"`
				} `yaml:"podSelector"`
			}
		}
	}
}

// The values of the port test give each kind of peer an address.
var peersByAddress = map[string]string{"192.0.2.1/32": "users", "192.0.2.2/32": "prometheus", "192.0.2.3/32": "hosts"}

// peers returns the kinds of peers that may connect to a port, sorted.
func (p networkPolicy) peers(port int) []string {
	found := make(map[string]bool)
	for _, rule := range p.Spec.Ingress {
		for _, ports := range rule.Ports {
			if port < ports.Port || port > max(ports.Port, ports.EndPort) {
				continue
			}
			if len(rule.From) == 0 {
				found["everyone"] = true
			}
			for _, from := range rule.From {
				switch {
				case from.IPBlock.CIDR != "":
					found[peersByAddress[from.IPBlock.CIDR]] = true
				case from.Pods.Labels["app.kubernetes.io/component"] == "server":
					found["servers"] = true
				case from.Pods.Labels["app.kubernetes.io/instance"] == "mw":
					found["own pods"] = true
				default:
					found["other pods"] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// The NetworkPolicies open exactly the ports of the manual's table, to the peers that the table names.
func TestInteropHelmKubernetesNetworkPolicy(t *testing.T) {
	objects := renderObjects(t, installHelm(t), packageChart(t), `
networkPolicy:
  enabled: true
  apiFrom: [{ipBlock: {cidr: 192.0.2.1/32}}]
  metricsFrom: [{ipBlock: {cidr: 192.0.2.2/32}}]
  hostsFrom: [{ipBlock: {cidr: 192.0.2.3/32}}]
serviceMonitor: {enabled: true}
`)
	want := portsOfManual(t)
	want["mw-workers"][9102] = []string{"prometheus"} // the chart's --metrics
	for name, ports := range want {
		var policy networkPolicy
		objects.decode(t, "NetworkPolicy "+name, &policy)
		got := make(map[int][]string)
		for port := range 1 << 16 {
			if peers := policy.peers(port); len(peers) > 0 {
				got[port] = peers
			}
		}
		if diff := cmp.Diff(ports, got); diff != "" {
			t.Errorf("peers by port in %s (-manual +chart):\n%s", name, diff)
		}
	}
}

// portsOfManual returns the kinds of peers of each port that "mw cluster" opens, by the name of the NetworkPolicy.
func portsOfManual(t *testing.T) map[string]map[int][]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(Repository(t), "docs", "operations", "deployment.md"))
	if err != nil {
		t.Fatal(err)
	}
	peersByPhrase := map[string][]string{
		"other servers": {"servers"}, "all hosts": {"hosts", "own pods"}, "users and": {"users"}, "prometheus": {"prometheus"},
	}
	policies := map[string]map[int][]string{"mw-server": {}, "mw-workers": {}}
	rows := regexp.MustCompile(`(?m)^\| ([^|]+) \| (\d+)(?: to (\d+))? \|[^|]*\| ([^|]+) \|`)
	for _, row := range rows.FindAllStringSubmatch(string(page), -1) {
		var peers []string
		for phrase, kinds := range peersByPhrase {
			if strings.Contains(strings.ToLower(row[4]), phrase) {
				peers = append(peers, kinds...)
			}
		}
		slices.Sort(peers)
		first, _ := strconv.Atoi(row[2])
		last, _ := strconv.Atoi(row[3])
		for port := first; port <= max(first, last); port++ {
			policies["mw-server"][port] = peers
			if strings.Contains(row[1], "worker") {
				policies["mw-workers"][port] = peers
			}
		}
	}
	return policies
}

// checkListeningPorts checks that a NetworkPolicy admits a peer to every port on which a pod listens beyond loopback.
func (n node) checkListeningPorts(workload, policyName string) {
	n.t.Helper()
	var policy networkPolicy
	if err := yaml.Unmarshal([]byte(n.Run("kubectl get networkpolicy "+policyName+" --output yaml")), &policy); err != nil {
		n.t.Fatal(err)
	}
	ports := strings.Fields(n.Run("kubectl exec " + workload + ` -- netstat -ltn | awk '/LISTEN/ && $4 !~ /^(127\.|::1:)/ { sub(/.*:/, "", $4); print $4 }'`))
	if len(ports) == 0 {
		n.t.Errorf("%s listens on no port", workload)
	}
	for _, text := range ports {
		if port, _ := strconv.Atoi(text); len(policy.peers(port)) == 0 {
			n.t.Errorf("%s listens on the port %s, which the NetworkPolicy %s closes", workload, text, policyName)
		}
	}
}
