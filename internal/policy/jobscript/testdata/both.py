#!/usr/bin/env python3
#SBATCH --cpus-per-task=2 --hint=nomultithread
#MW --cpus 4 --retries 2
#MW --on-failure 'mail -s "it failed" ops' -e MODE=fast # a trailing comment
"""Counts words."""
import os
print(os.environ["SLURM_CPUS_PER_TASK"])
