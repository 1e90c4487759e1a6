#!/bin/sh
#SBATCH --job-name="nightly backup"
#SBATCH --dependency=singleton
#SBATCH --no-requeue
#SBATCH --chdir=/srv/backup
#SBATCH --output=/dev/null
#SBATCH --export=NONE
./backup.sh
#SBATCH --mem=4G
