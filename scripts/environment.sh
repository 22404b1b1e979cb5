# Sourced by the scripts beside it: where the repository, the virtual environment and a writable home are.
# MINIK8S_VENV chooses another virtual environment; PYTHON another interpreter to make it with.

case $OSTYPE in
linux*) ;;
darwin*)
    echo "minik8s needs Linux: on macOS, run it in a virtual machine, such as one of Lima (\`brew install lima\`, then \`limactl start\`)." >&2
    exit 1
    ;;
*)
    echo "minik8s needs Linux: on Windows, run it in WSL 2 (\`wsl --install\`); elsewhere, in a virtual machine." >&2
    exit 1
    ;;
esac

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# A user without a home (nobody) gets a private one, for pip's and kubectl's caches and minik8s' data.
if [ ! -w "${HOME:-/nonexistent}" ]; then
    HOME=${TMPDIR:-/tmp}/minik8s-$(id -u)
    mkdir -m 700 -p "$HOME"
    [ -O "$HOME" ] || { echo "$HOME belongs to someone else: set HOME to a directory of yours" >&2; exit 1; }
    export HOME
fi

if [ -n "${MINIK8S_VENV:-}" ]; then
    VENV=$MINIK8S_VENV
elif [ -w "$ROOT" ]; then
    VENV=$ROOT/.venv
else
    VENV=$HOME/.cache/minik8s/venv
fi

if [ ! -w "$ROOT" ]; then
    export RUFF_CACHE_DIR=$VENV/ruff-cache MYPY_CACHE_DIR=$VENV/mypy-cache
fi

# Many processes import the same modules: each would compile them anew where an image forbids Python to keep them.
unset PYTHONDONTWRITEBYTECODE
