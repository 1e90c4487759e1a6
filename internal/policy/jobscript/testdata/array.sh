#!/bin/bash
#SBATCH --job-name=align
#SBATCH --array=1-96%12
#SBATCH --output=logs/%x_%A_%a.out
#SBATCH --error=logs/%x_%A_%a.err
#SBATCH --time=02:30:00
#SBATCH --cpus-per-task=8
#SBATCH --mem=32G

# The array index selects one line of the sample list.
sample=$(sed -n "${SLURM_ARRAY_TASK_ID}p" samples.txt)
bwa mem -t $SLURM_CPUS_PER_TASK ref.fa fastq/$sample.fq.gz | samtools sort -o bam/$sample.bam
