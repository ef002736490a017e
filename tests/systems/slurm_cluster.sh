#!/bin/sh
# Starts Slurm with three machines in the Debian system of test_slurm.py, and runs a command beside it. Each machine has its own network
# namespace, /local, and a host name that differs from its name in Slurm.
# Each job gets private copies of all mounts, and each machine has two devices that stand for GPUs.
# Only the first can read the model, so the others must get it from their peers.
#
# usage: slurm_cluster.sh COMMAND …
set -eu
rm -rf /var/spool/slurmctld /disks # of an earlier cluster
mkdir -p /run/munge /var/spool/slurmctld /local /run/netns /run/remora /srv/work
chown munge /run/munge
ip link add switch type bridge
ip address add 10.9.0.254/24 dev switch
ip link set switch up
printf '%s\n' "127.0.0.1 localhost" "10.9.0.254 $(hostname)" "10.9.0.1 gpu1.test gpu1" "10.9.0.2 gpu2.test gpu2" "10.9.0.3 gpu3.test gpu3" >/etc/hosts
cat >/etc/slurm/slurm.conf <<END
ClusterName=test
SlurmctldHost=$(hostname)
StateSaveLocation=/var/spool/slurmctld
SlurmdSpoolDir=/local/slurmd
SlurmdPidFile=/local/slurmd.pid
SlurmdLogFile=/var/log/slurmd-%n.log
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SlurmdParameters=config_overrides
JobContainerType=job_container/tmpfs
PrologFlags=Contain
GresTypes=gpu
NodeName=gpu[1-3] CPUs=2 Gres=gpu:2
PartitionName=all Nodes=ALL Default=YES
END
printf '%s\n' AutoBasePath=true BasePath=/local/jobs >/etc/slurm/job_container.conf
echo 'Name=gpu File=/dev/gpu[0-1]' >/etc/slurm/gres.conf
mknod /dev/gpu0 c 1 3
mknod /dev/gpu1 c 1 5
[ "$(slurmd -V | tr -dc 0-9 | cut -c1-2)" -lt 24 ] || echo CgroupPlugin=disabled >/etc/slurm/cgroup.conf
setpriv --reuid=munge --regid=munge --clear-groups munged --force
slurmctld
for n in 1 2 3; do
    ip netns add gpu$n
    ip link add port$n master switch up type veth peer name eth0 netns gpu$n
    ip -n gpu$n address add 10.9.0.$n/24 dev eth0
    ip -n gpu$n link set eth0 up
    ip -n gpu$n link set lo up
    install -d -m 1777 /disks/gpu$n
    install -d /disks/gpu$n/run
    hide=
    [ $n = 1 ] || hide="mount -t tmpfs none /shared/models;"
    nsenter --net=/run/netns/gpu$n unshare --mount --uts sh -ec "hostname gpu$n.test; mount --bind /disks/gpu$n /local; $hide
        mount --bind /local/run /run/remora; mount --make-rshared /; slurmd"
done
tries=300
until [ "$(sinfo --noheader --states=idle --format=%D)" = 3 ]; do
    tries=$((tries - 1))
    [ $tries -gt 0 ] || { tail /var/log/slurm*.log && exit 1; }
    sleep 0.2
done
"$@"
