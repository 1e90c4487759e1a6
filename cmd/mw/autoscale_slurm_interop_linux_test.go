package main

import (
	"testing"

	"github.com/mwqueue/mw/internal/testing/slurmtest"
)

const autoscaleOnSlurm = `
set -eu -o pipefail
trap 'status=$?; [ $status = 0 ] || { echo "failed: $BASH_COMMAND"; squeue; mw ps; tail -n 20 *.log data/*/*.log; }' EXIT
export MW_SERVERS=127.0.0.1:2181 MW_ACCESS=none MW_CONNECT_TIMEOUT=1m MW_DATA=$PWD/data
await() { for i in $(seq 400); do eval "$1" && return; sleep 0.2; done; echo "timed out: $1"; false; }
mw server --listen $MW_SERVERS &> server.log &
mw master &> master.log &

# A worker in a hand-written job takes the job's limits.
sbatch --time 1 --mem 1G --cpus-per-task 3 --output job.log --wrap 'mw worker --name job --idle-timeout 100ms'
await 'grep -qs "worker left" job.log'
grep 'running in Slurm job 1' job.log | grep 'mem=1G' | grep 'slots=3' | grep -E 'time_limit=(1m0s|[0-9]{2}s)'

autoscale() { exec mw --session-timeout 4s autoscale --provider slurm --max 3 --slots 2 --offer mem=1G --time-limit 10m --idle-timeout 2s --interval 200ms &>> autoscale.log; }
autoscale &> /dev/null &
first=$!
mw submit --detach --timeout 1h true
mw submit --detach --mem 2G true
await 'grep -q "starting no workers" autoscale.log'
[ -z "$(squeue -h -t PD)" ]

# Two workers fill the node, and the third job stays pending. A new autoscaler counts all three.
burst=$(mw submit --detach --array 1-12 "until [ -e $PWD/go ]; do sleep 0.2; done")
await '[ $(mw workers -o id | wc -l) = 2 ] && [ $(squeue -h | wc -l) = 3 ]'
kill -9 $first
autoscale &> /dev/null &
await '[ $(grep -c "starting no workers" autoscale.log) = 2 ]'
touch go
mw wait $burst
await '[ -z "$(squeue -h)$(mw workers -o id)" ]'
[ $(squeue -h -t all -o %j | grep -c mw-auto-) = 3 ]
if grep 'worker failed' autoscale.log; then false; fi

# A rejected job is reported with Slurm's message.
mw autoscale --pool typo --min 1 --max 1 --provider slurm --time-limit 1h --sbatch=--partition=none &> typo.log &
await 'grep -qi "worker failed.*invalid partition" typo.log'

# Slurm signals every process of a cancelled job. The task exits with 0, but runs again.
echo '[ -e up ] && exec touch finished; trap "exit 0" TERM; touch up; sleep 600 & wait' > trapping.sh
job=$(sbatch --parsable --output job.log --wrap 'exec mw worker --name preempted --label spot=yes')
task=$(mw submit --detach --here --on spot=yes -- sh trapping.sh)
await '[ -e up ]'
scancel $job
mw worker --name next --label spot=yes &> next.log &
mw wait $task
[ -e finished ]
`

func TestInteropAutoscaleOnSlurm(t *testing.T) {
	if out, err := slurmtest.Start(t, 1).Command("bash", "-c", autoscaleOnSlurm).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
