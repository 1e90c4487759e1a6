#!/usr/bin/env bash
# Lints and type-checks the Python code, and tests it on the newest supported Python. If the first argument is --oldest,
# it only tests on the oldest. The other arguments are passed to pytest.
# With --bin, it only prints the directory of the oldest Python.
# The tools are installed once below MW_PYTHON_ENV, with micromamba if it is available.
# Otherwise pip installs them, which needs python3.11, python3.12, python3.14 and a C compiler.
set -euo pipefail
cd "$(dirname "$0")"

# The tests start hundreds of interpreters. Without cached bytecode, each one would compile all of its imports.
unset PYTHONDONTWRITEBYTECODE

# environment VERSION PACKAGE... creates an environment if necessary, and prints its directory.
environment() {
	local env version=$1
	env=${MW_PYTHON_ENV:-${XDG_CACHE_HOME:-$HOME/.cache}/mw}/python-$version-$(echo "$*" | cksum | cut -d' ' -f1)
	shift
	if [ ! -e "$env/installed" ]; then
		if command -v micromamba > /dev/null; then
			micromamba create --yes --quiet --no-pyc --prefix "$env" --channel conda-forge "python=$version" "$@"
		else
			# shellcheck disable=SC2046
			"python$version" -m venv "$env" &&
				"$env/bin/pip" install --quiet $(printf '%s\n' "$@" | sed 's/^python-//; s/=\(.*\)/==\1.*/')
		fi >&2 || { echo "cannot install Python $version with $*" >&2; return 1; }
		touch "$env/installed"
	fi
	echo "$env"
}

libraries=(pytest pytest-xdist hypothesis cloudpickle flask tqdm pydantic numpy)
# The integrations with these libraries are tested on the newest Python only.
integrated=(pandas sqlmodel pytest-django sentry-sdk opentelemetry-sdk)
newest=$(environment 3.14 django=6.0 ruff=0.16 mypy=1.20 pip python-build "${libraries[@]}" "${integrated[@]}")
oldest=$(environment 3.11 django=5.2 "${libraries[@]}")
servers=$(environment 3.12 uwsgi gunicorn uvicorn gevent)
export MW_BINARY=${MW_BINARY:-$PWD/../bin/mw} MW_TEST_PYTHON=${MW_TEST_PYTHON:-$oldest/bin/python} MW_TEST_WEB_SERVERS=$servers

if [ "${1:-}" = --bin ]; then
	echo "$oldest/bin"
	exit
fi
if [ "${1:-}" = --oldest ]; then
	shift
	# Slow tests that mostly exercise other programs run only on the newest Python.
	PATH=$oldest/bin:$PATH exec pytest --numprocesses 4 --dist loadgroup \
		--ignore=tests/test_{chaos,docs,library_values,packaging,released_calls,typing,web_servers}.py "$@"
fi
"$newest/bin/ruff" check ..
"$newest/bin/ruff" format --check . ../bench/python
"$newest/bin/mypy" --strict
PATH=$newest/bin:$PATH pytest --numprocesses 4 --dist loadgroup "$@"
