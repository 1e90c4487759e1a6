// Package slurm implements the command lines and output formats of Slurm's commands, following Slurm
// 22.05. It does no I/O. Package jobscript parses the options of sbatch.
//
//	o, err := slurm.ParseOptions(slurm.SqueueOptions, args)
//	q, err := slurm.NewSqueue(o, user)         // a filter and a format
//	…                                          // read tasks, and convert them with NewJob
//	fmt.Print(q.Format(jobs, time.Now()))
//
// Slurm's terms map to mw's as follows:
//
//	job          task
//	42_7         the array element 42.7
//	partition    queue
//	node         worker, by its name
//	user         owner
//	feature      label
package slurm
