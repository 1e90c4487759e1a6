# The end of a host's init process with Config.Systemd. It continues boot.sh, and replaces itself with systemd.
# The host's root is a view of the real one, so this script hides the real machine's units, devices and kernel settings.
for dir in /usr/lib/systemd/system /usr/lib/systemd/system-generators /usr/lib/systemd/system-environment-generators; do
	mkdir -p $dir
	mount -t tmpfs -o mode=755 empty $dir
done
if [ ! -e /var/lib/systemd ]; then
	mkdir /var/lib/systemd
	rm -rf /etc/systemd/system /etc/systemd/system-generators /etc/fstab
	mkdir /etc/systemd/system
fi
mount --rbind -o ro /proc/sys /proc/sys

mkdir /run/dev
mount -t tmpfs -o mode=755 dev /run/dev
for device in null zero full random urandom tty; do
	cp -a /dev/$device /run/dev/
done
mkdir /run/dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=666 devpts /run/dev/pts
mount -t tmpfs shm /run/dev/shm
ln -s pts/ptmx /run/dev/ptmx
ln -s /proc/self/fd /run/dev/fd
umount --lazy /dev
mount --move /run/dev /dev

mount --make-rshared / # Credentials need it. All mounts are private, so they get new peer groups.

cd /usr/lib/systemd/system
for target in sysinit basic multi-user network-online shutdown; do
	echo '[Unit]' > $target.target
done
mkdir service.d
printf '[Service]\nStandardOutput=append:%s\nStandardError=inherit\n' "$JOURNAL" > service.d/journal.conf
printf '[Service]\nEnvironment=AWS_EC2_METADATA_DISABLED=true\n' > service.d/no-instance-role.conf
cd /

echo ready
exec unshare --cgroup bash -ec 'mount -t cgroup2 cgroup2 /sys/fs/cgroup
	exec env -i container=mw-testbed /usr/lib/systemd/systemd --unit=multi-user.target' < /dev/null &> /dev/null
