#!/bin/bash
#SBATCH -n 4 -N 1-2 --open-mode=append -o steps.log
for i in 1 2 3 4; do
  srun -n 1 --exclusive ./step $i &
done
wait
