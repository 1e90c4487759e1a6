# A job array that runs four elements at a time, and a task that merges the results. In Slurm:
#
#   parts=$(sbatch --parsable --array=0-9%4 --wrap='seq $SLURM_ARRAY_TASK_ID > part-$SLURM_ARRAY_TASK_ID.txt')
#   sbatch --dependency=afterok:$parts --wrap='cat part-*.txt | wc -l'
defaults:
  here: true
tasks:
  parts:
    run: seq $MW_INDEX > part-$MW_INDEX.txt
    array: 0-9%4
  merge:
    run: cat part-*.txt | wc -l
    after: parts
