# Runs steps.sh on Slurm and on mw, in the directories "slurm" and "mw".
set -eu
export MW_SERVERS=127.0.0.1:2181 MW_ACCESS=none MW_CONNECT_TIMEOUT=1m MW_DATA=$PWD/data
mw server --listen $MW_SERVERS &> server.log &
mw master &> master.log &
for node in node1 node2; do
	unshare --uts sh -c "hostname $node; exec mw worker --slots 4" &> $node.log &
done
mkdir slurm mw
job=(--wait --nodes=2 --ntasks-per-node=2 --output=out --error=err "$(dirname "$0")/steps.sh")
(cd slurm; sbatch "${job[@]}") &
(cd mw; mw slurm sbatch "${job[@]}")
wait $!
