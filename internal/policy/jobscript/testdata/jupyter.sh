#!/bin/bash
#SBATCH --partition interactive
#SBATCH --time 0-08:00
#SBATCH --mem 16GB
#SBATCH --export=ALL,JUPYTER_PORT=8899
#SBATCH --signal=B:TERM@60
#SBATCH --licenses=matlab:1
port=$((10000 + SLURM_JOB_ID % 10000))
jupyter lab --no-browser --port=$port
