// Package values converts command-line arguments and input files into the element values of a job
// array, and validates the placeholders in the array's command. It opens no files; callers pass
// readers.
//
// The command
//
//	mw each ./conv {} out/{/.}.jpg ::: in/*
//
// is handled like this:
//
//	words, inputs, err := values.SplitArgs(args)           // the command, and the values after :::
//	table, err := values.Combine(inputs)                   // one row of values per element
//	spec.Argv, err = values.FitArgv(words, table.Columns)  // rejects {3} if there are two columns
//	a, blocks, err := values.Pack(table)                   // spec.Array and the values znodes
//
// Workers substitute the values into the command with [array.Fill].
//
// [FitShell] is the counterpart of FitArgv for shell commands. Tables also come from a file with
// one value per line ([Input]), a file with named columns ([ReadRows]), or a sweep variable such as
// lr=0.01,0.02 ([ParseVar]). [Cross] forms the Cartesian product of tables. [ParseNumbers] parses
// the argument of --array.
//
// # Memory use
//
// Rows are streamed. Products and ranges are generated on demand. The first input file is read
// incrementally, and only the files that are crossed with it are held in memory. Pack holds its
// compressed output.
//
// # Placeholders
//
//	{}    the value                        in/a.b.png
//	{.}   without its extension            in/a.b
//	{/}   its base name                    a.b.png
//	{//}  its directory                    in
//	{/.}  its base name without extension  a.b
//	{#}   the element's position, from 1
//
// {2} is the second column, {-1} is the last column, and {lr} is the column named lr. These accept
// the same modifiers, as in {2/.} and {file/.}. {} expands to all columns. If the command has no
// placeholder, the values are appended to it.
//
// Placeholders behave like the replacement strings of GNU parallel, which TestInteropParallel
// verifies. These are the differences:
//
//   - A value is always one argument, even inside shell quotes or at the start of the command.
//   - Cases in which parallel would drop or invent a value are errors: {3} with two columns, linked
//     inputs (:::+) of different lengths, and misspelled column names.
//   - Blank lines in files are skipped. [Table.Blank] counts them.
//   - {%} and {= perl =} are not supported.
//
// # File formats
//
// Files may be UTF-8 or UTF-16, with or without a byte-order mark, and may use LF, CRLF or CR line
// endings. A table is JSON Lines, or is separated by commas, semicolons or tabs; the format is
// detected from the content. White space around unquoted cells is trimmed. Ambiguous input and
// legacy encodings such as Windows-1252 cause an error that names the line and the remedy.
//
// # Limits
//
// An array has at most [task.MaxElements] elements. An element has at most [MaxColumns] values and
// [MaxRow] bytes. Reading stops as soon as a file exceeds a limit.
package values
