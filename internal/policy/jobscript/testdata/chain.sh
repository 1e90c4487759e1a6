#!/usr/bin/env bash

#SBATCH --dependency=afterok:1201:1202,afterany:1203
#SBATCH --begin=now+2hours
#SBATCH --requeue --nice=250
##SBATCH --mem=1T
# SBATCH --partition=old

set -euo pipefail
cat part-*.csv > all.csv
