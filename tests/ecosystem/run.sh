#!/bin/sh
# Remora among what its users have, in current versions: Python with its frameworks and Kubernetes from conda-forge, containers by podman, and
# Prometheus' own check of the alert rules.
# usage: ecosystem/run.sh BUILD [jobs]
# `jobs` selects the frameworks' jobs; the default is all other tests.
# It needs root and micromamba. The first run downloads some GB into build/ecosystem.
set -eu
cd "$(dirname "$0")/../.."
. ./node/packages.sh
install_packages containerd containernetworking-plugins curl dbus-daemon debootstrap g++ iproute2 openssl \
    podman procps python3-dbus python3-gi runc
if ! command -v micromamba >/dev/null; then
    echo "$0: micromamba is missing; https://mamba.readthedocs.io tells how to install it" >&2
    exit 1
fi
others=$PWD/build/ecosystem
[ -x "$others/bin/python" ] ||
    micromamba create -y -q -p "$others" -c conda-forge python pip setuptools wheel pytest pyyaml msgpack-python fsspec numpy pandas pyarrow \
        pytorch-cpu transformers datasets safetensors etcd kubernetes-client kubernetes-node kubernetes-server llama.cpp gguf
[ -x "$others/bin/helm" ] || micromamba install -y -q -p "$others" -c conda-forge kubernetes-helm
# The differential test, the abstract suite and the multi-node jobs need the newest versions, also in an environment from an earlier run.
"$others/bin/python" -m pip install -q --upgrade botocore cryptography fsspec grpcio h5py zarr accelerate lightning jax orbax-checkpoint triton \
    "ray[tune]" tensorboardX tensorboard mlflow duckdb optuna

export REMORA="$PWD/$1/node/remora" PATH="$PATH:$others/bin"
JOBS="tests/python/test_frameworks.py tests/ecosystem/test_jobs.py tests/ecosystem/test_kernel_cache.py
    tests/ecosystem/test_in_place.py tests/ecosystem/test_preempted.py tests/ecosystem/test_training.py
    tests/ecosystem/test_llama.py"

run_pytest() {
    "$others/bin/python" -m pytest -q -rfEs --durations=10 -p no:cacheprovider "$@"
}

# run_unittest FILE [OPTION …]: prints the reasons for skips to standard output, as pytest does.
run_unittest() {
    file=$1
    shift
    REMORA_FUSE=1 "$others/bin/python" "tests/integration/$file" -v "$@" 2>&1
}

if [ "${2:-}" = jobs ]; then
    # shellcheck disable=SC2086 # words on purpose
    run_pytest $JOBS
    exit
fi

# The CSI conformance tests and the provisioner are published only as Go modules and images.
build_go() { # PROGRAM MODULE@VERSION
    [ ! -x "$others/bin/$1" ] || return 0
    [ -x "$others/bin/go" ] || micromamba install -y -q -p "$others" -c conda-forge go-nocgo
    module=$("$others/bin/go" mod download -json "$2" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
    CGO_ENABLED=0 "$others/bin/go" build -C "$module" -mod=readonly -buildvcs=false -ldflags=-s -o "$others/bin/$1" "./cmd/$1"
}
build_go csi-sanity github.com/kubernetes-csi/csi-test/v5@v5.6.0
build_go csi-provisioner github.com/kubernetes-csi/external-provisioner/v6@v6.3.0

export REMORA_TEST_LONG=1
run_unittest test_s3_botocore.py
for tests in python ecosystem; do
    # shellcheck disable=SC2046,SC2086 # words on purpose
    run_pytest $(printf ' --ignore=%s' $JOBS) "tests/$tests"
done
(
    export REMORA_TEST_CACHE_TIME=1s # The part `jobs` runs them without a cache time.
    run_pytest tests/ecosystem/test_jobs.py
)
# The system's Python has no PyTorch, so only this run includes the training job.
run_unittest test_mount_restarts.py -k kills -k upgrade
run_unittest test_releases_model.py

# Only this program of the package: installed, it would be a service.
if [ ! -x "$others/bin/promtool" ]; then
    unpacked=$(mktemp -d)
    (cd "$unpacked" && apt-get download -q prometheus && dpkg -x prometheus_*.deb . && mv usr/bin/promtool "$others/bin/")
    rm -r "$unpacked"
fi
run_unittest test_dashboards.py
