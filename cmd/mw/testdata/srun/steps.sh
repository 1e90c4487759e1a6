#!/bin/bash
# Prints the sorted output and the exit code of each step, and the messages about failed ranks.
step() {
	echo "== srun $*"
	srun "$@" 2> stderr | sort
	echo "exit code ${PIPESTATUS[0]}"
	grep -E '^srun: error: node[12]: task [0-9]+:|^[ 0-9]+: ' stderr | sort
}
exec < /dev/null
variables='SLURM_PROCID SLURMD_NODENAME SLURM_NODEID SLURM_LOCALID SLURM_GTIDS SLURM_NTASKS SLURM_NPROCS SLURM_NNODES SLURM_TASKS_PER_NODE
	SLURM_STEP_ID SLURM_STEPID SLURM_STEP_NODELIST SLURM_STEP_NUM_NODES SLURM_STEP_NUM_TASKS SLURM_STEP_TASKS_PER_NODE SLURM_JOB_NODELIST
	SLURM_JOB_CPUS_PER_NODE SLURM_CPUS_ON_NODE SLURM_CPUS_PER_TASK'
printf '#!/bin/bash\nfor v in %s; do printf "%%s " "${v#SLURM_}=${!v}"; done; echo\n' "$(echo $variables)" > show
chmod +x show
./show
scontrol show hostnames

for options in '' -n1 -n3 '-N1 -n2' '-N1 -n1 -w node2' '-N1 -n1 -x node1' '-n4 -m cyclic' '-n2 -c2' '-N1 -n1 --exact' '-n5 -O' '--cpu-bind none -n2'; do
	step $options ./show
done

step -l sh -c 'printf "a\nb"; echo c >&2'
step -n11 -O -l echo wide
step -n2 -l -o 'file_%s_%2t_%n_%x' echo filed
grep . file_*
step -n2 -o 1 printenv SLURM_PROCID
echo input | step -n2 -l cat
echo input | step -n2 -l -i 1 cat
KEPT=1 DROPPED=2 step -N1 -n1 --export=KEPT,SET=3 /bin/sh -c 'echo $KEPT $DROPPED $SET'
printf '0 echo first %%t\n1-3 echo other %%t %%o\n' > programs
step --multi-prog programs

step -n2 sh -c 'exit $((SLURM_PROCID + 3))'
step -N1 -n1 sh -c 'kill -KILL $$'
step -n2 sh -c '[ $SLURM_PROCID = 1 ] && exit 200; kill -TERM $$'
step -n2 -K sh -c '[ $SLURM_PROCID = 1 ] && exit 3; exec sleep 600'
step -N1 -n1 no-such-program
step -N1 -n1 /etc/passwd
step -n5 true
step -N3 true
step --no-such-option true
step
