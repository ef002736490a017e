"""The Debian package on a machine that runs systemd: a throw-away copy of this one, booted in a container with no network."""
import os
import subprocess
import tempfile
import unittest

import remora

BUILD = os.path.dirname(os.path.dirname(os.path.abspath(remora.REMORA)))

# Boots this test and what it starts, nothing else of the machine, and ends the container with its exit status.
UNIT = """
[Unit]
DefaultDependencies=no
SuccessAction=exit
FailureAction=exit
FailureActionExitStatus=1
[Service]
Type=oneshot
StandardOutput=file:/test/output
StandardError=inherit
ExecStart=/bin/sh -ex /test/script
"""

SCRIPT = """
export HOME=/root PS4='+ $(date +%T) '
names() { find /etc /usr /var /run -xdev -path /var/tmp -prune -o -name '*remora*' -print; }
names >/test/before                                  # what the machine had under such a name is not the package's
install -D /dev/null /etc/apparmor.d/abi/4.0         # as on Ubuntu 24.04, but with a parser that only records its calls
printf '#!/bin/sh\\ntest -s "$2" && echo "$1" >>/test/parsed' | install /dev/stdin /usr/sbin/apparmor_parser
dpkg --no-triggers -i /test/remora_*.deb
grep -x -e --replace /test/parsed
[ "$(systemctl is-active remora)" = inactive ]      # its first start is for people to decide
systemd-analyze verify --man=no remora.service remora-mountd.service
systemctl start remora                               # returns once the API answers
systemd-analyze security --no-pager --threshold=20 remora.service >/dev/null

remora volume create v
remora put v /usr/share/doc/remora /doc
remora get v /doc /test/got
diff -r /usr/share/doc/remora /test/got
python3 -c 'import remora; print(remora.Volume.from_name("v").open("/doc/copyright").read())' | grep Apache
python3 -c 'import fsspec; print(fsspec.open("remora://v/doc/copyright", "rt").open().read())' | grep Apache
mkdir /test/shared
mount --bind /run/remora /test/shared                # as a container shares the socket's directory
systemctl restart remora
remora --socket /test/shared/remora.sock stat v /doc
systemctl stop remora
systemctl start remora
remora --socket /test/shared/remora.sock stat v /doc
umount /test/shared
if [ -e /dev/fuse ]; then                            # The service has its own /tmp.
    remora mount v /tmp/x
    grep Apache /tmp/x/doc/copyright

    install -d -o remora /test/point                 # The helper makes this mount.
    remora mount v /test/point
    grep "/test/point .*user_id=$(id -u remora)," /proc/mounts
    exec 3>/test/point/log 4>/tmp/x/other
    for event in 'systemctl restart remora' 'dpkg --no-triggers -i /test/remora_*.deb' 'systemctl restart remora'; do
        systemctl reset-failed remora                # systemd limits the rate of starts.
        $event
        echo line >&3
        echo line >&4
    done
    exec 4>&-
    remora commit /test/point
    systemctl status remora-mountd | grep remora-notifier
    remora umount /tmp/x
    if dpkg --compare-versions "$(uname -r)" ge 6.9; then
        systemctl kill --signal=KILL remora
        echo line >&3
    fi
    echo last >&3
    systemctl stop remora
    [ "$(systemctl show -P Result remora)" = success ]
    [ "$(grep -c /test/point /proc/mounts)" = 0 ]
    exec 3>&-
    systemctl start remora
    remora cat v /log | grep last
    remora wait --mount /test/point
    if dpkg --compare-versions "$(uname -r)" ge 6.9; then
        systemctl reset-failed remora
        systemctl stop remora
        mount -t tmpfs none /var/lib/remora          # Passthrough does not work on this container's overlayfs.
        systemctl start remora
        remora volume create v
        head -c 3M /dev/urandom | remora put v - /large
        remora mount --read-only v /tmp/x
        exec 4</tmp/x/large
        systemctl kill --signal=STOP remora          # Only passthrough can serve this read.
        timeout -s KILL 60 dd bs=1M count=2 of=/dev/null <&4
        systemctl kill --signal=CONT remora
        exec 4<&-
        remora umount /tmp/x
        systemctl stop remora
        umount /var/lib/remora
        systemctl start remora
    fi
fi
systemctl reset-failed remora
systemctl reload remora
dpkg --no-triggers -i /test/remora_*.deb                           # as an upgrade: it is started anew
[ "$(systemctl show -P ExecMainPID remora)" = "$(systemctl show -P MainPID remora)" ]
remora cat v /doc/copyright | grep Apache
kill -9 "$(systemctl show -P MainPID remora)"
remora wait --timeout 20

systemctl enable remora
dpkg --no-triggers -r remora
[ "$(systemctl is-active remora)" = inactive ]
[ "$(systemctl is-active remora-mountd)" = inactive ]
[ ! -e /usr/bin/remora ]
ls /var/lib/remora/IDENTITY /etc/remora/node.conf
dpkg --no-triggers -i /test/remora_*.deb
systemctl start remora
remora stat v /doc/copyright

echo 'zone = by-hand' >>/etc/remora/node.conf
rm /etc/apparmor.d/remora-run
remora up --system --allow 'all=*:ro'                # It takes over the package's service, with its data and settings.
[ ! -e /usr/local/lib/remora ]
cmp /etc/apparmor.d/remora-run /usr/share/remora/apparmor/remora-run
remora cluster members | grep by-hand
as_nobody() { setpriv --reuid=nobody --regid=nogroup --clear-groups --reset-env "$@"; }
as_nobody remora stat v /doc/copyright
as_nobody python3 -c 'import remora; print(remora.Volume.from_name("v").listdir())'
dpkg --no-triggers -i /test/remora_*.deb
as_nobody remora stat v /doc/copyright
remora down --uninstall
[ -e /etc/apparmor.d/remora-run ]
rm -r /etc/remora/up
systemctl start remora
remora stat v /doc/copyright
dpkg --no-triggers -P remora
names | diff /test/before -
[ "$(tail -n 1 /test/parsed)" = --remove ]
"""

# The copy is an overlay over / without what is mounted below it; writes go to memory. None of the machine's own services is started.
CONTAINER = """
mount -t tmpfs tmpfs "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay -o "volatile,lowerdir=/,upperdir=$1/upper,workdir=$1/work" overlay "$1/root"
rm -rf "$1"/root/etc/systemd/system "$1"/root/lib/systemd/system/*.wants "$1"/root/usr/sbin/policy-rc.d "$1"/root/var/lib/remora
mkdir -p "$1/root/etc/systemd/system" "$1/root/test"
cp "$2"/*.deb "$2/script" "$1/root/test"
cp "$2/test.service" "$1/root/etc/systemd/system"
[ "${REMORA_FUSE:-1}" = 1 ] && [ -e /dev/fuse ] && fuse=--bind=/dev/fuse
systemd-nspawn ${fuse:-} --quiet --directory="$1/root" --private-network --register=no --keep-unit --console=pipe --boot systemd.unit=test.service || failed=$?
cat "$1/root/test/output"
exit ${failed:-0}
"""


@unittest.skipIf(remora.SLOW > 1, "as good in a plain build")
@unittest.skipIf(os.geteuid() != 0, "needs root, for a container")
class Package(unittest.TestCase):
    @remora.full("it builds and installs the packages")
    def test_installs_runs_upgrades_and_goes(self):
        with tempfile.TemporaryDirectory(prefix="remora-test-") as at:
            files, root = os.path.join(at, "files"), os.path.join(at, "root")
            os.mkdir(root)
            subprocess.run(["cpack", "--config", os.path.join(BUILD, "CPackConfig.cmake"), "-B", files], check=True, capture_output=True)
            for name, text in (("test.service", UNIT), ("script", SCRIPT)):
                with open(os.path.join(files, name), "w", encoding="ascii") as f:
                    f.write(text)
            done = subprocess.run(["unshare", "--mount", "sh", "-e", "-c", CONTAINER, "sh", root, files], stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", timeout=600, check=False)
            self.assertEqual(done.returncode, 0, done.stdout[-5000:])


if __name__ == "__main__":
    unittest.main(verbosity=2)
