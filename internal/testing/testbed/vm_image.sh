# Builds a Debian machine in the empty directory $1: the files kernel, initrd and disk.
set -eu -o pipefail
cd "$1"

# The default initramfs has every driver, and takes long to unpack under emulation.
mkdir -p setup/etc/initramfs-tools/conf.d
echo MODULES=list > setup/etc/initramfs-tools/conf.d/small
printf '%s\n' virtio_pci virtio_blk ext4 > setup/etc/initramfs-tools/modules

mmdebstrap --variant=apt --include=linux-image-cloud-amd64,systemd-sysv,udev,dbus,procps \
	--aptopt='Acquire::Check-Valid-Until "false"' --dpkgopt=force-unsafe-io --dpkgopt=force-confold \
	--essential-hook='sync-in setup /' bookworm tree

mv tree/boot/vmlinuz-* kernel
mv tree/boot/initrd.img-* initrd
rm -f tree/etc/hostname tree/etc/resolv.conf
truncate --size=0 tree/etc/machine-id
echo '127.0.0.1 localhost' > tree/etc/hosts
chroot tree systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer # A clock step would start them.
mkfs.ext4 -q -d tree disk 3G
rm -rf --one-file-system setup tree
