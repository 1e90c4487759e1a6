#!/usr/bin/env bash
# Lints, type-checks and tests the Python code. The arguments are passed to pytest.
# The tools are installed once into MW_PYTHON_ENV, with micromamba if it is available, and otherwise with pip.
set -euo pipefail
cd "$(dirname "$0")"
tools=('django=6.0' 'ruff=0.16' 'mypy=1.20' pytest pytest-xdist cloudpickle flask tqdm)
env=${MW_PYTHON_ENV:-${XDG_CACHE_HOME:-$HOME/.cache}/mw/python-$(echo "${tools[*]}" | cksum | cut -d' ' -f1)}

if [ ! -x "$env/bin/pytest" ]; then
	if command -v micromamba > /dev/null; then
		micromamba create --yes --quiet --no-pyc --prefix "$env" --channel conda-forge python=3.12 pip python-build "${tools[@]}"
	else
		python3 -m venv "$env" # Django needs Python 3.12 or later.
		# shellcheck disable=SC2046
		"$env/bin/pip" install --quiet build $(printf '%s\n' "${tools[@]}" | sed 's/=\(.*\)/==\1.*/')
	fi
fi

# The installation tests use the system's interpreter if the package supports it.
if python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2> /dev/null; then
	export MW_TEST_PYTHON=${MW_TEST_PYTHON:-$(command -v python3)}
fi
export MW_BINARY=${MW_BINARY:-$PWD/../bin/mw} PATH=$env/bin:$PATH
ruff check ..
ruff format --check . ../bench/python
mypy --strict
pytest --numprocesses 3 --dist loadfile "$@"
