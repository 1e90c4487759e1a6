package testbed

import (
	"fmt"
	"strings"
	"testing"
)

const tokenValues = `
podSecurity: restricted
tokens:
  shop: {queues: [default]}
sso:
  issuer: https://id.example.com
  clientId: mw
  clientSecret: {name: provider}
  redirectUrl: https://mw.example.com/
  rules: ['group="Shop, $(NAME)" role=viewer for=shop']
pools:
  default:
    replicas: 1
    env: [{name: DATABASE_URL, value: "postgres://db/shop"}]
    passEnv: [DATABASE_URL]
  python:
    replicas: 1
    image: application:1
    command: [python3, -m, mwqueue, worker, --concurrency, "1"]
    args: [tasks]
    queues: [python]
`

// shopPod is an application that uses the token "shop", as the manual shows.
const shopPod = `
apiVersion: v1
kind: Pod
metadata: {name: shop}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: mw, secret: {secretName: mw-token-shop, items: [{key: ca.crt, path: ca.crt}]}}]
  containers:
    - name: shop
      image: mw:1
      command: [sleep, "3600"]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: mw, mountPath: /mw}]
      env:
        - {name: MW_URL, valueFrom: {secretKeyRef: {name: mw-token-shop, key: url}}}
        - {name: MW_TOKEN, valueFrom: {secretKeyRef: {name: mw-token-shop, key: token}}}
        - {name: MW_TLS_CA, value: /mw/ca.crt}
`

// Under the level "restricted", the chart issues the tokens of its values, and revokes none that a running pod uses.
func TestInteropKubernetesChartTokens(t *testing.T) {
	n := startChartNode(t)
	n.useNamespace("strict", "restricted")
	n.addVolumes(3)
	n.addApplicationImage()
	n.WriteFile("values.yaml", tokenValues)
	n.WriteFile("shop.yaml", shopPod)
	n.Run("kubectl create secret generic provider --from-literal client-secret=hush")
	n.Run("helm install mw chart.tgz --values values.yaml")
	const (
		startShop = "kubectl create -f shop.yaml; kubectl wait --for condition=Ready --timeout 5m pod/shop"
		inShop    = "kubectl exec shop -- mw "
		onServer  = "kubectl exec mw-server-0 -- mw "
		upgrade   = "helm upgrade mw chart.tgz --values values.yaml "
	)
	n.Run(startShop)
	n.awaitRollouts()

	n.Run(inShop + `submit 'echo $(id -u) $DATABASE_URL' | grep -x '999 postgres://db/shop'`)
	n.Run("! " + inShop + "submit --detach --queue mail true")
	n.Run(onServer + `sso | grep -F 'group="Shop, $(NAME)" role=viewer for=shop'`)

	// The pods of both releases keep their tokens.
	poolSecret := n.Run("kubectl get secrets --output name | grep pool-python | cut -d/ -f2")
	poolToken, shopToken := n.awaitToken(poolSecret, ""), n.awaitToken("mw-token-shop", "")
	workers := n.Run(onServer + "workers --output id")
	checkPodsWork := func() {
		t.Helper()
		n.awaitReconciliation()
		n.Run(n.whoami(poolToken) + "; " + n.whoami(shopToken))
		n.Run(onServer + `submit --queue python --handler tasks.add '{"a": 40, "b": 2}' | grep -x 42`)
		if now := n.Run(onServer + "workers --output id"); now != workers {
			t.Fatalf("the workers are %q, want %q", now, workers)
		}
	}
	n.Run(upgrade + "--set 'pools.python.queues={python,sms},pools.python.args={broken},tokens=null,sso=null'")
	n.Await(onServer + "sso | grep 'is off'")
	checkPodsWork()
	n.Run("helm rollback mw")
	n.Await(onServer + "sso | grep id.example.com")
	rolledBack := n.awaitToken("mw-token-shop", shopToken)
	checkPodsWork()

	// A GitOps tool prunes the Secrets and creates them again, and then a backup tool restores earlier Secrets.
	secrets := "secret/mw-token-shop secret/" + poolSecret
	n.Run("kubectl get " + secrets + " --output yaml | grep -vE 'uid:|resourceVersion:' > backup.yaml; kubectl delete " + secrets)
	n.Run("helm get manifest mw | kubectl apply --server-side --field-manager helm -f -")
	pruned := n.awaitToken("mw-token-shop", rolledBack)
	checkPodsWork()
	n.Run("kubectl replace -f backup.yaml")
	n.awaitToken("mw-token-shop", pruned)
	checkPodsWork()

	// Earlier tokens end with their pods, although newer pods use the same Secrets.
	n.Run("kubectl rollout restart deployment/mw-worker-python; kubectl delete pod shop; " + startShop)
	n.awaitRejection(poolToken)
	n.awaitRejection(shopToken)
	n.Await("test $(" + onServer + "token ls --output id | grep -c '^helm') = 2")

	// A task keeps its access to the API when its token gets another scope.
	parent := n.Run(inShop + "submit --detach 'until [ -e /tmp/go ]; do sleep 1; done; mw submit --detach --queue mail true'")
	for _, scope := range []string{`["default", "mail"]`, "[]"} {
		shopToken = n.awaitToken("mw-token-shop", "")
		n.Run(upgrade + "--set-json 'tokens.shop.queues=" + scope + "'")
		n.awaitToken("mw-token-shop", shopToken)
		n.Run(n.whoami(shopToken) + "; kubectl delete pod shop; " + startShop)
		n.awaitRejection(shopToken)
		n.Run("kubectl exec deployment/mw-worker-default -- touch /tmp/go; " + inShop + "wait " + parent)
	}
	n.Run(inShop + "submit --detach --queue any true")

	// The Secret follows a revocation and a rotation of the CA.
	shopToken = n.awaitToken("mw-token-shop", "")
	n.Run(onServer + "token revoke $(" + onServer + "token ls --output id | grep token-shop)")
	n.Run(onServer + "cluster rotate")
	n.Await(onServer + "cluster rotate --finish")
	n.awaitReconciliation()
	n.awaitToken("mw-token-shop", shopToken)
	n.Run(`cmp <(` + secretKeyCommand("mw-token-shop", "ca.crt") + `) <(kubectl exec mw-server-0 -- cat /var/lib/mw/cluster/ca.pem)`)
}

// secretKeyCommand returns a command that prints a key of a Secret.
func secretKeyCommand(secret, key string) string {
	return fmt.Sprintf(`kubectl get secret %s --output 'go-template={{index .data %q | base64decode}}'`, secret, key)
}

// awaitToken waits until a Secret has a valid token other than the earlier one, and returns it.
func (n node) awaitToken(secret, earlier string) string {
	n.t.Helper()
	return n.Await(fmt.Sprintf(`token=$(%s); test "$token" != %s; %s > /dev/null; echo $token`,
		secretKeyCommand(secret, "token"), Quote(earlier), n.whoami("$token")))
}

// whoami returns a command that succeeds if the API accepts the token, and fails if the API rejects it.
func (n node) whoami(token string) string {
	return n.whoamiAt("mw-api", token)
}

func (n node) whoamiAt(host, token string) string {
	namespace := n.Run("kubectl config view --minify --output 'jsonpath={..namespace}'")
	return fmt.Sprintf(`curl -fsS --insecure -H "Authorization: Bearer %s" https://%s.%s:7181/v1/whoami`, token, host, namespace)
}

// awaitRejection waits until every master rejects the token. The masters reread the tokens at different times.
func (n node) awaitRejection(token string) {
	n.t.Helper()
	for _, pod := range strings.Fields(n.Run("kubectl get pods --output name | grep -o 'mw-server-[0-9]*$'")) {
		n.Await(`test "$(` + n.whoamiAt(pod+".mw-server", token) + ` --output /dev/null --write-out '%{http_code}')" = 401`)
	}
}

// awaitReconciliation waits until a new setup pod has checked all tokens, and until the masters have seen its changes.
func (n node) awaitReconciliation() {
	n.t.Helper()
	n.Run("kubectl rollout restart deployment/mw-setup")
	n.Await("kubectl rollout status --timeout 10s deployment/mw-setup")
	probe := n.Run("kubectl exec mw-server-0 -- mw token create probe")
	n.Await(n.whoami(probe))
	n.Run("kubectl exec mw-server-0 -- mw token revoke probe")
	n.awaitRejection(probe)
}
