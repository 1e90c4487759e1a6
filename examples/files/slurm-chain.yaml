# A chain of dependent jobs. In Slurm:
#
#   prepare=$(sbatch --parsable --wrap='seq 100 > numbers.txt')
#   count=$(sbatch --parsable --dependency=afterok:$prepare --cpus-per-task=2 --time=5 --wrap='grep -c 7 numbers.txt')
#   sbatch --dependency=afterany:$count --wrap='rm -f numbers.txt'
defaults:
  here: true
tasks:
  prepare: seq 100 > numbers.txt
  count:
    run: grep -c 7 numbers.txt
    after: prepare
    cpus: 2
    timeout: 5m
  clean:
    run: rm -f numbers.txt
    after-any: count
