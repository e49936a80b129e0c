# boot-systemd.sh UNIT CGROUP: runs a real systemd with only the units in /run/units. Run it on a page's machine.
#
# systemd gets namespaces of its own, as in a container. It sees only CGROUP of the machine's cgroups, has its own /etc,
# /var, /tmp and /dev, and cannot change the kernel's settings. The files in /run/etc are added to its /etc.
set -eu
if [ $$ != 1 ]; then
  echo $$ > "$2/cgroup.procs"
  exec unshare --cgroup --mount --ipc --pid --fork --mount-proc --kill-child sh "$0" "$@"
fi

mkdir -p /run/etc /run/etc.work /run/dev /run/generators
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc.work none /etc
for directory in /var /tmp /run/dev; do mount -t tmpfs -o mode=755 none $directory; done
mkdir /var/lib /var/tmp /run/dev/shm /run/dev/pts
chmod 1777 /tmp /var/tmp
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /run/dev
mount --bind /run/dev /dev
mount -t tmpfs none /dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 none /dev/pts
ln -s pts/ptmx /dev/ptmx
touch /run/systemd.log
ln -s /run/systemd.log /dev/kmsg
mount -t tmpfs -o mode=755 none /sys
mkdir -p /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mount -o remount,ro /sys

for target in sysinit basic network-online; do
  printf '[Unit]\nDefaultDependencies=no\n' > /run/units/$target.target
done
# A program without root can mount its own /proc only if a whole one is visible. So there is a second one.
mkdir /run/proc
mount -t proc none /run/proc
mount --bind -o ro /proc/sys /proc/sys
# A unit's credentials are mounted in a further namespace. The mounts were private, so none reaches the machine.
mount --make-rshared /
exec env -i container=test SYSTEMD_UNIT_PATH=/run/units SYSTEMD_GENERATOR_PATH=/run/generators \
  setpriv --bounding-set=-sys_module,-sys_time,-sys_boot /lib/systemd/systemd --unit="$1" --log-target=kmsg
