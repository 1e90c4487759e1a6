package testbed

import (
	"crypto/rand"
	_ "embed"
	"fmt"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
)

//go:embed kubernetes.sh
var kubernetesScript string

// clusterDomain differs from the default, which the samples must not assume.
const clusterDomain = "cluster.test"

// A node is a host that runs a whole Kubernetes. Its shell has kubectl and helm, and resolves names like a pod
// in an unrelated namespace. $REPOSITORY is the repository, and the image mw:1 is loaded.
type node struct {
	Shell
	t *testing.T
}

// startNode returns a node that can also read the shared directories.
func startNode(t *testing.T, share ...string) node {
	t.Helper()
	Need(t)
	installImagePackages(t)
	reference.Install(t, "/usr/bin/containerd", "containerd")
	reference.Install(t, "/usr/lib/cni/bridge", "containernetworking-plugins")
	reference.Install(t, "/usr/sbin/iptables", "iptables")
	bin := kubernetesPrograms(t)

	var cgroups []string
	t.Cleanup(func() { // runs after the bed has ended all processes
		for _, dir := range cgroups {
			poll(func() bool { return exec.Command("find", dir, "-depth", "-type", "d", "-delete").Run() == nil })
		}
	})
	h := New(t, Config{Share: append(share, path.Dir(bin), Repository(t)), Cgroups: true}).AddHost("node")
	n := node{h.With(strings.Replace(searchPath, "=", "="+bin+":", 1), "REPOSITORY="+Repository(t), "SOURCE_DATE_EPOCH=0"), t}
	t.Cleanup(func() {
		cgroups = strings.Fields(n.Try("cat node/cgroups").Stdout)
		if t.Failed() {
			n.logPods()
		}
	})

	// Like the real sandbox image, the shell reaps orphans.
	n.buildImage("pause:test", `install -D /bin/busybox bin/sh`,
		`"Entrypoint": ["/bin/sh", "-c", "trap exit TERM; while :; do sleep 1000 & wait; done"], "User": "65535"`)
	n.WriteFile("kubernetes.sh", kubernetesScript)
	n.With("NODE_IP="+h.IP, "CGROUP=mw-bed-"+rand.Text(), "CLUSTER_DOMAIN="+clusterDomain).
		Start("bash /root/kubernetes.sh").AwaitOutput("^node is ready$")
	n.Run(`USE_INSTALLED=1 "$REPOSITORY"/deploy/packages/image.sh /usr/local/bin/mw /dev/null $(dpkg --print-architecture) 1.0.0 mw.tar`)
	n.loadImage("mw.tar")
	return n
}

// kubernetesPrograms returns the directory of Kubernetes's programs. Debian's Prometheus cannot discover pods.
func kubernetesPrograms(t *testing.T) string {
	t.Helper()
	return path.Dir(testenv.Conda(t, "kubernetes-node", "helm",
		"kubernetes-server=1.34", "kubernetes-node=1.34", "kubernetes-client=1.34", helmPackage,
		"etcd", "coredns", "prometheus"))
}

// buildImage writes an image to a file that has the last element of its name, such as pause.tar. The script
// fills the current directory, and can call "add PROGRAM PATH". config holds fields of the image's configuration.
func (n node) buildImage(name, script, config string) {
	n.t.Helper()
	file, _, _ := strings.Cut(path.Base(name), ":")
	n.With("NAME="+name, "FILE="+file+".tar", "CONFIG="+config).Run(`
		add() { # For a program without libraries, ldd omits the loader.
			install -D "$1" "$2"
			{ ldd "$1"; ldd /bin/true; } | grep -o '/[^ ]*' | sort -u | xargs cp -L --parents -t .
		}
		mkdir -p image/root
		(cd image/root; ` + script + `; tar -cf ../layer.tar .)
		cd image
		printf '{"os": "linux", "architecture": "%s", "config": {%s}, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
			$(dpkg --print-architecture) "$CONFIG" $(sha256sum layer.tar | head -c 64) > config.json
		printf '[{"RepoTags": ["%s"], "Config": "config.json", "Layers": ["layer.tar"]}]' $NAME > manifest.json
		tar -cf ../$FILE *.json layer.tar
		rm -r ../image`)
}

func (n node) loadImage(file string) {
	n.t.Helper()
	n.Run(fmt.Sprintf("ctr --namespace k8s.io images import %s; rm %[1]s", file))
}

// addVolumes adds empty volumes for claims without a storage class. The kubelet would ignore fsGroup on a hostPath.
func (n node) addVolumes(count int) {
	n.t.Helper()
	for range count {
		n.Run(`dir=$(mktemp -d /var/lib/volume-XXXXXX); chmod 755 $dir; kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: local-}
spec:
  local: {path: $dir}
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  nodeAffinity: {required: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [node]}]}]}}
END`)
	}
}

// useNamespace creates a namespace that enforces a Pod Security level, and makes it the default.
func (n node) useNamespace(name, level string) {
	n.t.Helper()
	n.With("NAME="+name, "LEVEL="+level).Run(`
		kubectl create namespace $NAME
		kubectl label namespace $NAME pod-security.kubernetes.io/enforce=$LEVEL
		kubectl config set-context --current --namespace $NAME
		kubectl wait --for create serviceaccount/default`)
}

// awaitRollouts waits until every workload has exactly its wanted pods, and all of them are current and ready.
func (n node) awaitRollouts() {
	n.t.Helper()
	for _, workload := range strings.Fields(n.Run("kubectl get statefulsets,deployments --output name")) {
		n.Await("kubectl rollout status --timeout 10s " + workload)
	}
	n.Await(`test -z "$(kubectl get pods --output 'jsonpath={..deletionTimestamp}')"`)
}

// awaitHosts waits until the cluster consists of three servers and this many command workers, all of them up.
func (n node) awaitHosts(workers int) {
	n.t.Helper()
	n.Await(fmt.Sprintf(`kubectl exec mw-server-0 -- mw cluster ls | tee hosts
		test $(grep -cw up hosts) = %d && test $(tail -n +2 hosts | wc -l) = %[1]d`, 3+workers))
}

// checkServiceNames checks that the API's certificate is valid for every name of its Service. It needs ca.pem.
func (n node) checkServiceNames(namespace string, extra ...string) {
	n.t.Helper()
	service := "mw-api." + namespace
	for _, name := range append(extra, "mw-api", service, service+".svc", service+".svc."+clusterDomain) {
		n.Await(fmt.Sprintf("curl -fsS --cacert ca.pem --connect-to ::%s: https://%s:7181/readyz", service, name))
	}
}

// checkRestricted checks that all pods of a namespace meet the Pod Security level "restricted".
func (n node) checkRestricted(namespace string) {
	n.t.Helper()
	n.Run("kubectl label --dry-run=server --warnings-as-errors --overwrite namespace " + namespace +
		" pod-security.kubernetes.io/enforce=restricted")
}

func (n node) logPods() {
	n.t.Log(n.Try(`set +e
		kubectl get pods --output wide || tail -n 5 node/*.log
		kubectl get events --field-selector type=Warning | tail -n 20
		for pod in $(kubectl get pods --output name); do echo "== $pod"; kubectl logs --tail 25 $pod 2>&1; done`).Stdout)
}
