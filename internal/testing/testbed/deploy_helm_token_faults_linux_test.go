package testbed

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// kubernetesStandIn replaces the functions that call Kubernetes. A Secret's key is the file SECRET.KEY, and the file
// "pods" lists the pods. The variable "fault" makes a write fail "before" or "after" its effect.
const kubernetesStandIn = `
NAME=mw URL=https://mw ca=ca TOKENS='token-shop --role user --owner shop' fault='' newline='
'
touch pods token-shop.token token-shop.ca.crt
on_server() { "$@"; }
has_line() { echo "$1" | grep -qxF -- "$2"; }
secrets_of_pods() { cat pods; }
read_secret() { cat "$1.$2"; }
write_secret() { [ "$fault" != before ]; echo "$3" > "$1.$2"; echo "$ca" > "$1.ca.crt"; [ "$fault" != after ]; }

fail() { echo "$*" >&2; mw token ls >&2; exit 1; }
reconcile() { (set -e; update_api_tokens); [ $? = 0 ] || fail "the script has failed"; }
reconcile_with_fault() { (set -e; fault=$1; update_api_tokens); [ $? != 0 ] || fail "the script has ignored a failed write"; }
start_pod() { echo "$1 mw-token-shop " >> pods; cp token-shop.token "$1.token"; }
stop_pod() { sed -i "/^$1 /d" pods; }
recreate_secret() { : > token-shop.token; }
record_of() { read_token_records | grep -F "$(sha256 "$(cat "$1.token")")"; }
check_valid() { record_of "$1" > /dev/null || fail "the token of $1 is revoked"; }
check_count() { [ "$(mw token ls --output id | wc -l)" = "$1" ] || fail "want $1 tokens"; }
`

// The chart's script keeps exactly the tokens that a Secret or a pod has, even if Kubernetes fails in between.
func TestInteropHelmTokensSurviveFaults(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/share/doc/busybox-static", "busybox-static")
	t.Parallel()
	script, err := os.ReadFile(filepath.Join(Repository(t), "deploy", "helm", "files", "tokens.sh"))
	if err != nil {
		t.Fatal(err)
	}
	for name, steps := range map[string]string{
		"failed writes": `
			reconcile_with_fault before; reconcile_with_fault before; check_count 1
			reconcile; check_valid token-shop; check_count 1`,
		"revocation after a lost reply": `
			reconcile_with_fault after; reconcile
			mw token revoke $(mw token ls --output id)
			reconcile; check_valid token-shop; check_count 1`,
		"restored Secret with an earlier scope": `
			reconcile; start_pod first
			TOKENS="$TOKENS --queue mail"; reconcile
			cp first.token token-shop.token; start_pod second
			reconcile; stop_pod first
			reconcile; check_valid second
			record_of token-shop | grep -q '"mail"' || fail "the Secret's token has no scope"
			stop_pod second; reconcile; check_count 1`,
		"removed token": `
			reconcile; start_pod first; recreate_secret; reconcile; start_pod second
			TOKENS=''; stop_pod first; reconcile; check_valid second
			stop_pod second; reconcile; check_count 0`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			shell := exec.Command("busybox", "sh", "-c", strings.ReplaceAll(string(script), "/tools/", "./")+kubernetesStandIn+steps)
			shell.Dir = dir
			shell.Env = append(os.Environ(), "HOME="+dir, "MW_ACCESS=none", "MW_SERVERS="+zktest.NewServer(t).Addr(),
				"PATH="+filepath.Join(Repository(t), "bin")+":"+os.Getenv("PATH"))
			if out, err := shell.CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
