# Runs a command as a container of the lumesh image would. Start it as PID 1 of new mount and PID namespaces:
#
#   sh image.sh COMMAND ARGUMENTS…
#
# ROOT is an empty folder. COPIED lists the files that the Dockerfile copies, and MOUNTED the volumes, as FROM:TO.
# USER_ID, GROUP_ID and GROUPS_TOO set the user and its groups. The host's /usr serves as the base image. All mounts except
# /dev/shm are read-only, and the process has no capabilities and cannot gain any.
set -e
cd "$ROOT"
mount -t tmpfs -o mode=755 image .
mkdir -p app proc sys dev etc usr
mkdir -m 1777 tmp
for name in bin sbin lib lib64; do
  if [ -L /$name ]; then cp -P /$name $name; elif [ -d /$name ]; then mkdir $name && mount -o bind,ro /$name $name; fi
done
mount -o bind,ro /usr usr
cp /etc/ld.so.cache /etc/nsswitch.conf /etc/passwd /etc/resolv.conf etc/
echo '127.0.0.1 localhost' >etc/hosts
printf 'search default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' >>etc/resolv.conf
for name in null zero random urandom; do : >dev/$name && mount -o bind /dev/$name dev/$name; done
mkdir dev/shm && mount -t tmpfs shm dev/shm
mount -t proc proc proc
for pair in $COPIED $MOUNTED; do
  from=${pair%%:*} to=.${pair#*:}
  if [ -d "$from" ]; then mkdir -p "$to"; else mkdir -p "$(dirname "$to")" && : >"$to"; fi
  mount -o bind,ro "$from" "$to"
done
mount -o remount,ro .
exec chroot . setpriv --reuid "$USER_ID" --regid "$GROUP_ID" --groups "$GROUPS_TOO" --bounding-set=-all --inh-caps=-all \
  --no-new-privs env -i -C /app "$@"
