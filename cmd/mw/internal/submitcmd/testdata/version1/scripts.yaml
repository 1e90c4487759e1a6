name: scripts
tasks:
  list: ls | sort > $MW_RESULT
  plain: {script: "false | cat\necho done\n"}
  shebang: "#!/bin/bash -eu\necho $0\n"
  posix: {script: "#!/bin/sh -l\necho a\n"}
  zsh: {shell: zsh, script: "echo a\n", on-failure: echo failed}
  python: {each-from: list, script: "#!/usr/bin/env python3\nimport sys\nprint(sys.argv, {})\n"}
  input: {stdin: text, script: "#!/usr/bin/perl\nprint {};\n"}
  argument: {each: [a, b], script: "grep -E '[0-9]{4}' \"${1}\"\n"}
  number: {array: 1-3, script: "echo $1\n"}
  optional: {array: 1-3, script: "echo ${1:-none}\n"}
