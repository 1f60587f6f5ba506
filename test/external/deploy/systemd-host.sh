#!/bin/sh
# Becomes the systemd of a temporary host. systemd-host.ts runs it as process 1 of new namespaces.
# Arguments: an empty directory for the mounts, the files to add to the host, the repository, and the prefix of Node.js.
set -eu
[ $$ = 1 ] || { echo 'this script must be process 1 of new namespaces' >&2; exit 2; }
scratch=$1 files=$2 repository=$3 node=$4
root=$scratch/root

# The host sees the programs of the machine, but all its writes go to memory.
mount -t tmpfs tmpfs "$scratch"
mkdir "$root" "$scratch/upper" "$scratch/work"
mount -t overlay -o "lowerdir=/,upperdir=$scratch/upper,workdir=$scratch/work" overlay "$root"
for folder in dev etc/lumesh etc/systemd opt run tmp var; do
  mkdir -p "$root/$folder"
  mount -t tmpfs -o mode=755 tmpfs "$root/$folder"
done
mkdir "$root/opt/lumesh" "$root/var/lib" "$root/var/tmp" "$root/dev/pts" "$root/dev/shm"
chmod 1777 "$root/tmp" "$root/var/tmp"
mount --bind -o ro "$repository" "$root/opt/lumesh"
# Node.js keeps its path, because it may refer to libraries in its prefix.
mkdir -p "$root$node"
mount --bind -o ro "$node" "$root$node"
ln -sf "$node/bin/node" "$root/usr/bin/node"
cp -R "$files/." "$root"

# It has no console or kernel log, and cannot change a setting of the kernel or another cgroup.
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom "$root/dev"
mount -t devpts -o newinstance devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"

cd "$root"
pivot_root . .
umount --lazy --no-mtab .
cd /
# systemd passes credentials through mount propagation. These mounts are already separate from those of the machine.
mount --make-rshared /
# Only the units in /etc/systemd/system exist, so none of the machine's services starts.
exec setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-audit_control,-audit_write,-mac_admin \
  env -i container=lumesh-test SYSTEMD_UNIT_PATH=/etc/systemd/system SYSTEMD_GENERATOR_PATH=/nonexistent \
  /lib/systemd/systemd --system --unit=default.target --log-target=null
