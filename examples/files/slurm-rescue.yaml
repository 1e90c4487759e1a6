# A fallback job that runs if another job fails. In Slurm:
#
#   fast=$(sbatch --parsable --nice=100 --wrap='echo 1.5 > guess; exit 3')
#   slow=$(sbatch --parsable --dependency=afternotok:$fast --wrap='echo 1.4142 > guess')
#   sbatch --dependency=afterany:$fast:$slow --wrap='cat guess'
defaults:
  here: true
tasks:
  fast:
    run: echo 1.5 > guess; exit 3
    priority: -1
  slow:
    run: echo 1.4142 > guess
    after-failed: fast
  show:
    run: cat guess
    after-any: [fast, slow]
