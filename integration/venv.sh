#!/usr/bin/env bash
# Makes a virtual environment with the Python of .python-version, unless the directory has one. One of another version is replaced.
# That version is 3.14 because Quix Streams needs confluent-kafka before 2.16, which has no build for Python 3.15.
# usage: venv.sh DIR
set -euo pipefail
dir=${1:?usage: venv.sh DIR}
python=python$(<"$(dirname "$0")/../.python-version")

if [ -x "$dir/bin/$python" ] && [ -x "$dir/bin/pip" ]; then exit; fi
command -v "$python" >/dev/null || { echo "$python is not installed; .python-version asks for it" >&2; exit 1; }
"$python" -m venv --clear "$dir"
