#!/bin/bash -l
#SBATCH -J resnet50
#SBATCH -p gpu,gpu-long
#SBATCH --gres=gpu:a100:2
#SBATCH -c 16
#SBATCH --mem-per-cpu=4000
#SBATCH -t 2-12
#SBATCH -A ml-lab --qos=long
#SBATCH --mail-type=END,FAIL --mail-user=ada@example.org

source ~/miniconda3/etc/profile.d/conda.sh
conda activate torch
srun python train.py --epochs 90 --lr 0.1
