#!/busybox sh
# The init process of the virtual machine that kernel.sh starts. It runs twice: in the initramfs, where it mounts the root file system, and
# then in that file system, where it runs the tests.
# shellcheck shell=sh disable=SC2154 # kernel.sh writes the variables and the list of tests into the file "job"
set -eu

if [ "$0" = /init ]; then
    /busybox mkdir -p /bin /dev /host /disk /guest
    /busybox --install -s /bin
    while read -r module; do
        insmod "/modules/$module"
    done </modules/order
    mount -t devtmpfs none /dev
    mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
    mount -t ext4 /dev/vda /disk
    mkdir /disk/upper /disk/work
    mkdir -m 1777 /disk/scratch
    mount -t overlay -o lowerdir=/host,upperdir=/disk/upper,workdir=/disk/work none /guest
    mkdir -p /guest/scratch
    mount -o bind /disk/scratch /guest/scratch # stores are on ext4 itself, not on the overlay
    mount -o move /dev /guest/dev
    mount -t tmpfs -o mode=755 none /guest/run
    cp /busybox /init /job /guest/run/
    exec switch_root /guest /bin/sh /run/init
fi

. /run/job
mount -t proc none /proc
mount -t sysfs none /sys
mount -t cgroup2 none /sys/fs/cgroup # for systemd-nspawn
mkdir -p /dev/pts /dev/shm /lib/modules
mount -t devpts none /dev/pts
mount -t tmpfs none /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
mount --bind "$kernel/lib/modules" /lib/modules
modprobe -a fuse loop dm-crypt
chmod 666 /dev/fuse # as udev does
hostname localhost
/run/busybox ip link set lo up
stty -onlcr
export HOME=/root TMPDIR=/scratch
cd "$directory"
echo booted >/dev/ttyS1

failed=
for test; do
    echo "=== $test"
    began=$(date +%s)
    part=
    case $test in *:*) part=${test##*:} ;; esac
    # A file that skips itself (exit code 77) fails here: the guest has all that the tests need.
    timeout -k 60 "$REMORA_KERNEL_SECONDS" /usr/bin/python3 "${test%:*}" -v ${part:+"$part"} </dev/null || failed="$failed $test"
    echo "=== $test: $(($(date +%s) - began)) s"
done
failed=${failed# }
echo "${failed:-passed}" >/dev/ttyS1
/run/busybox poweroff -nf
