package testbed

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const backupValues = `
podSecurity: restricted
backup: {claim: backups, keep: 2, schedule: "0 0 29 2 *"}
tokens: {shop: {}}
pools: {default: {replicas: 1}}
`

// The manual's commands recover a lost quorum, and restore the CronJob's backup after the loss of all volumes.
func TestInteropKubernetesChartBackup(t *testing.T) {
	manual := readBackupManual(t)
	n := startChartNode(t)
	n.Run("kubectl label --overwrite namespace jobs pod-security.kubernetes.io/enforce=restricted")
	n.addVolumes(15) // A deleted claim does not free its volume.
	n.WriteFile("values.yaml", backupValues)
	n.Run(`kubectl create -f - <<< '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}'`)
	n.Run("helm template mw chart.tgz --values values.yaml | kubectl apply -f -")
	n.awaitRollouts()
	n.Run(`kubectl get secret mw-ca --output 'jsonpath={.data.ca\.crt}' | base64 -d > ca.pem`)
	const logIn = `kubectl get secret mw-token-shop --output 'jsonpath={.data.token}' | base64 -d |
		mw login --tls-ca ca.pem https://mw-api.jobs:7181`
	n.Await(logIn)
	const readJoinID = "kubectl get secret mw-join --output 'jsonpath={.data.id}' | base64 -d"

	// backUp returns the names of the kept backups.
	backUp := func() []string {
		t.Helper()
		n.Run("kubectl delete --ignore-not-found job/mw-backup-now; " + manual.backUp)
		n.Await("kubectl wait --for condition=Complete --timeout 10s job/mw-backup-now")
		return regexp.MustCompile(`(?m)^\d{8}-\d{6}$`).FindAllString(n.Run("kubectl logs job/mw-backup-now"), -1)
	}
	submitFile := func() (id string) {
		t.Helper()
		id = n.Await("mw submit --detach --input ca.pem 'cp ca.pem copy'")
		n.Run("mw wait " + id)
		return id
	}
	checkFile := func(id string) {
		t.Helper()
		n.Await("rm -rf restored; mw files " + id + " -C restored; cmp ca.pem restored/copy")
	}
	finishRecovery := func() {
		t.Helper()
		log := n.Run(manual.readLog)
		if !strings.Contains(log, "The recovery has succeeded") || strings.Contains(log, "mwjoin_") {
			t.Fatalf("want a log with a success and without a join token:\n%s", log)
		}
		n.runInstructions(log)
		n.awaitRollouts()
		n.awaitHosts(1)
	}

	first := submitFile()
	oldest := backUp()
	later := n.Run("mw submit --detach true")
	n.Run("mw wait " + later)

	// The survivor has the later task, and the backup has the first server's blobs.
	n.loseServerVolumes("mw-server-0", "mw-server-2")
	n.Run(manual.stop)
	n.Run(manual.recoverQuorum)
	finishRecovery()
	checkFile(first)
	n.Run("mw wait " + later)
	second := submitFile()

	backUp()
	kept := backUp()
	if len(oldest) != 1 || len(kept) != 2 || kept[0] <= oldest[0] {
		t.Fatalf("the backups are %q after one job and %q after three, want the newest two", oldest, kept)
	}

	// The Secrets get tokens that the backup lacks.
	lost := submitFile()
	joinID := n.Run(readJoinID)
	n.Run("kubectl exec mw-server-0 -- mw cluster token revoke " + joinID)
	n.Run(`kubectl patch secret mw-token-shop --patch '{"data": {"token": null}}'`)
	n.Await(`test "$(` + readJoinID + `)" != ` + joinID + "; " + logIn)

	n.loseServerVolumes("mw-server-0", "mw-server-1", "mw-server-2")
	n.Run("kubectl delete job/mw-backup-now; " + manual.backUp)
	n.Await(`kubectl get pods --selector job-name=mw-backup-now --field-selector status.phase=Failed --output yaml |
		grep 'message:' -A 20 | grep 'no server has answered'`)
	n.Run("kubectl delete job/mw-backup-now")

	n.Run(manual.stop)
	n.Run(strings.Replace(manual.restoreBackup, "=latest", "="+oldest[0], 1))
	if log := n.Run(manual.readLog); !strings.Contains(log, "has these backups: "+strings.Join(kept, " ")) {
		t.Errorf("the restore of a deleted backup does not list %q:\n%s", kept, log)
	}
	n.Run("kubectl delete pod/mw-recovery")
	n.Run(manual.restoreBackup)
	finishRecovery() // The pool's new pod has joined.
	n.Await(logIn)
	checkFile(first)
	checkFile(second)
	if ids := n.Run("mw ps --output id"); strings.Contains(ids, lost) {
		t.Errorf("the task %s is newer than the backup, but is among %q", lost, ids)
	}
	checkFile(submitFile())
	backUp()
}

// The values select the backup's objects, and only a restore without a surviving volume creates a claim.
func TestInteropHelmRendersBackup(t *testing.T) {
	helm, chart := installHelm(t), packageChart(t)
	t.Parallel()
	render := func(values string, flags ...string) *exec.Cmd {
		return exec.Command(helm, append([]string{"template", "mw", chart, "--set", values}, flags...)...)
	}
	for _, tt := range []struct {
		template, values string
		want             []string
	}{
		{"backup", "backup.claim=b", []string{"CronJob mw-backup", "Role mw-backup", "RoleBinding mw-backup", "ServiceAccount mw-backup"}},
		{"backup", "backup.claim=b,backup.rbac.create=false,backup.serviceAccount.create=false,backup.serviceAccount.name=own",
			[]string{"CronJob mw-backup"}},
		{"recovery", "recovery.server=0", []string{"Pod mw-recovery"}},
		{"recovery", "backup.claim=b,recovery.server=2,recovery.backup=latest", []string{"Pod mw-recovery"}},
		{"recovery", "backup.claim=b,recovery.backup=20270105-030000", []string{"PersistentVolumeClaim data-mw-server-0", "Pod mw-recovery"}},
	} {
		got := objectNames(t, commandOutput(t, render(tt.values, "--show-only", "templates/"+tt.template+".yaml")))
		if !slices.Equal(got, tt.want) {
			t.Errorf("--set %s: got %q, want %q", tt.values, got, tt.want)
		}
	}
	for values, want := range map[string]string{
		"backup.keep=0":             "/backup/keep",
		"recovery.server=3":         "/recovery/server",
		"recovery.backup=yesterday": "/recovery/backup",
		"recovery.backup=latest":    "backup.claim",
	} {
		if out, err := render(values).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("--set %s: got %v and %q, want an error with %q", values, err, out, want)
		}
	}
}

// A backupManual holds the code blocks of the manual's section "Back up and restore".
type backupManual struct{ backUp, stop, recoverQuorum, restoreBackup, readLog string }

func readBackupManual(t *testing.T) backupManual {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(Repository(t), "docs", "operations", "kubernetes.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Back up and restore\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []string
	for _, block := range regexp.MustCompile("(?s)```console(\n.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, strings.NewReplacer("\n$ ", "\n", "mw-VERSION.tgz", "chart.tgz").Replace(block[1]))
	}
	if len(blocks) != 5 {
		t.Fatalf("the section has %d code blocks, want 5", len(blocks))
	}
	return backupManual{blocks[0], blocks[1], blocks[2], blocks[3], blocks[4]}
}

// loseServerVolumes deletes the volumes of several servers together, and waits until their pods have empty volumes.
func (n node) loseServerVolumes(pods ...string) {
	n.t.Helper()
	n.Run("kubectl delete --wait=false pvc data-" + strings.Join(pods, " data-"))
	n.Run("kubectl delete --wait=false pod " + strings.Join(pods, " ")) // kubectl can wait forever for a pod that is created again.
	for _, pod := range pods {
		n.Await("kubectl exec " + pod + " -- test -e /tmp/waiting")
	}
}
