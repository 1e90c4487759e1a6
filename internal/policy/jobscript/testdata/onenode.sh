#!/bin/bash
#SBATCH --nodes=1
#SBATCH --ntasks=16          # MPI ranks
#SBATCH --mem-per-cpu=2G
#SBATCH --exclusive
#SBATCH --time=90
module purge; module load openmpi/4
mpirun -n $SLURM_NTASKS ./solver mesh.h5
