#!/bin/sh
# "install.sh PROGRAM" installs PROGRAM as mw under $DESTDIR$PREFIX, with man pages, shell completions and,
# if SYSTEM is linux, systemd units. Without PROGRAM, the script uninstalls those files.
#
# "make install" and "make dist" call this script. If PROGRAM is cross-compiled, set MW to a native mw binary.
set -eu
umask 022
here=$(dirname "$0")
prefix=${PREFIX:-/usr/local}
case $prefix in
"~/"*) prefix=$HOME/${prefix#"~/"} ;; # some shells do not expand the tilde in "make install PREFIX=~/.local"
/*) ;;
*) echo "install.sh: PREFIX is $prefix, must begin with /" >&2; exit 64 ;;
esac
root=${DESTDIR:-}$prefix
share=$root/share

if [ $# = 0 ]; then
	rm -f "$root/bin/mw" "$share/man/man1/mw.1" "$share"/man/man1/mw-*.1 "$share/bash-completion/completions/mw" \
		"$share/zsh/site-functions/_mw" "$share/fish/vendor_completions.d/mw.fish" "$root"/lib/systemd/system/mw-*.service \
		"$root/lib/systemd/system-generators/mw-mounts"
	rm -rf "$share/doc/mw"
	exit
fi

install -d "$root/bin" "$share/doc/mw/docs/pictures" "$share/doc/mw/deploy" "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
install -m 755 "$1" "$root/bin/mw"
install -m 644 "$here/../LICENSE" "$here/../CHANGELOG.md" "$here/../README.md" "$share/doc/mw"
(cd "$here/.." && find docs -name '*.md') | while read -r page; do # "mw doctor" refers to these pages
	install -d "$share/doc/mw/${page%/*}"
	install -m 644 "$here/../$page" "$share/doc/mw/$page"
done
install -m 644 "$here"/../docs/pictures/*.png "$share/doc/mw/docs/pictures"
install -m 644 "$here"/README.md "$here"/*.yaml "$here"/*.yml "$here"/dashboard.json "$here"/zoo.cfg "$share/doc/mw/deploy"
(cd "$here" && find helm ! -type d) | while read -r file; do
	install -d "$share/doc/mw/deploy/${file%/*}"
	install -m 644 "$here/$file" "$share/doc/mw/deploy/$file"
done
mw=${MW:-$root/bin/mw}
"$mw" help --man "$share/man/man1"
"$mw" completion bash > "$share/bash-completion/completions/mw"
"$mw" completion zsh > "$share/zsh/site-functions/_mw"
"$mw" completion fish > "$share/fish/vendor_completions.d/mw.fish"
if [ "${SYSTEM:-$(uname | tr L l)}" = linux ]; then
	install -d "$root/lib/systemd/system" "$root/lib/systemd/system-generators"
	install -m 755 "$here/mw-mounts" "$root/lib/systemd/system-generators"
	install -m 644 "$here/packages/needrestart.conf" "$share/doc/mw/deploy"
	for unit in "$here"/mw-*.service; do
		sed "s|/usr/local/bin/mw|$prefix/bin/mw|" "$unit" > "$root/lib/systemd/system/${unit##*/}"
	done
fi
