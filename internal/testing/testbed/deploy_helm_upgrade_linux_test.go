package testbed

import (
	"path"
	"testing"

	"github.com/mwqueue/mw/internal/testing/upgrade"
)

const releasedValues = `
serviceMonitor: {enabled: true}
pools:
  default:
    queues: [default]
    env: [{name: DATABASE_URL, value: "postgres://db/shop"}, {name: AWS_REGION, value: eu-west-1}]
    volumeMounts: [{name: identity, mountPath: /identity}]
    pod:
      volumes: [{name: identity, projected: {sources: [{serviceAccountToken: {path: token, audience: cloud}}]}}]
  python:
    replicas: 1
    image: application:1
    command: [python3, -m, mwqueue, worker, tasks, --concurrency, "1"]
    queues: [python]
`

// An upgrade from the chart and the image of the previous release keeps all tasks and tokens. Changed values work afterwards.
func TestInteropPreviousReleaseKubernetesChart(t *testing.T) {
	Need(t)
	program, err := upgrade.Program(upgrade.Previous())
	if err != nil {
		t.Fatal(err)
	}
	released := t.TempDir()
	if err := upgrade.Extract(upgrade.Previous()+":deploy", released); err != nil {
		t.Fatal(err)
	}
	n := startChartNode(t, path.Dir(program), released)
	n.addVolumes(3)
	n.addApplicationImage()
	n.addCustomResources("monitoring.coreos.com/v1/ServiceMonitor", "monitoring.coreos.com/v1/PrometheusRule")
	n.Run(`USE_INSTALLED=1 "$REPOSITORY"/deploy/packages/image.sh ` + Quote(program) + ` /dev/null $(dpkg --print-architecture) 0.0.0 old.tar`)
	n.loadImage("old.tar") // as mw:0
	n.WriteFile("values.yaml", releasedValues)
	n.Run("helm install mw " + Quote(released+"/helm") + " --values values.yaml --set image=mw:0")
	n.awaitRollouts()
	n.Run("kubectl exec mw-server-0 -- mw token create me --role admin > me.token; " + secretKeyCommand("mw-ca", "ca.crt") + " > ca.pem")
	n.Run("mw login --tls-ca ca.pem https://mw-api.jobs:7181 < me.token")
	id := checkDeployment(n.Shell, "https://mw-api.jobs:7181")

	const readCredentials = `kubectl get secrets --selector app.kubernetes.io/name=mw --output 'jsonpath={..data}' | sha256sum
		mw token ls --output id | grep -v token-shop; kubectl get pods --selector mw-pool=python --output name`
	credentials := n.Run(readCredentials)
	l := n.startLedger()
	l.awaitProgress()
	n.Run("helm upgrade mw chart.tgz --reuse-values --set image=mw:1") // has none of the new values' defaults
	n.awaitRollouts()
	l.awaitProgress()
	if after := n.Run(readCredentials); after != credentials {
		t.Errorf("after the upgrade, the credentials and the application's pod are\n%s\nwant\n%s", after, credentials)
	}
	n.Run("mw files " + id + " -C restored; cmp ca.pem restored/copy")
	n.Run(`mw submit --queue python --handler tasks.add '{"a": 40, "b": 2}' | grep -x 42`)
	n.Run(`mw submit 'test -z "$DATABASE_URL$AWS_REGION" && test -e /identity/token && ! cat /identity/token'`)

	n.Run(`helm upgrade mw chart.tgz --values values.yaml --set networkPolicy.enabled=true,tokens.shop.role=user \
		--set 'pools.default.passEnv={AWS_*},pools.default.passServiceAccountToken=true,pools.default.serviceAccount.create=true'`)
	n.awaitRollouts()
	l.awaitProgress()
	n.Run(`mw submit 'test "$DATABASE_URL$AWS_REGION" = eu-west-1 && test -n "$KUBERNETES_SERVICE_HOST" &&
		cat /identity/token /var/run/secrets/kubernetes.io/serviceaccount/token > /dev/null'`)
	n.checkListeningPorts("statefulset/mw-server", "mw-server")
	n.checkListeningPorts("deployment/mw-worker-default", "mw-workers")
	l.check()
}
