// Package jobscript parses batch scripts with #MW, #SBATCH, #PBS and #BSUB directives, and the command
// line of sbatch. It does no I/O.
//
//	#!/bin/bash
//	#MW --mem 8G --retries 2
//	#SBATCH --time=1-12 --array=1-100%10
//
//	s, err := jobscript.Read("train.sh", text)    // the interpreter and the directives
//	job, err := s.Slurm(jobscript.Caller{…})      // #SBATCH directives as flags of "mw submit"
//	argv := s.Argv(job, "a.csv")                  // the task's command; s.Text is its stdin
//
// # How a script reaches the worker
//
// The script is submitted as the task's stdin, which the worker stores in a file for the duration
// of the attempt. The task's command is a short shell wrapper that redirects stdin from /dev/null
// and executes the script's interpreter on that file. Any worker with the "stdin" capability can
// therefore run scripts, and no extra cleanup is needed. [Command] recovers the script's name and
// arguments from the wrapper, for display.
//
// # Slurm
//
// #SBATCH directives follow sbatch(1) of Slurm 22.05. An option without an equivalent in mw is
// ignored and listed in [Job.Ignored]. If ignoring the option could make the script produce a wrong
// result, [Script.Slurm] returns an error with a remedy instead.
package jobscript
