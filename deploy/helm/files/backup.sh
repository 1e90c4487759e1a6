# Writes one backup to /backup/NAME/TIME, and then deletes all but the newest KEEP backups. A backup has these files:
#   server.gz      the output of "mw server backup", which includes the CA's private key and all secrets
#   store          the blob store's location
#   blobs.tar.gz   the blob store, if it is a directory
set -eu -o pipefail
PATH=$PATH:/tools
dir=/var/lib/mw/cluster
umask 077

fail() { echo "$*" >&2; exit 1; }
on_server() { kubectl exec "$server" --container server -- env MW_ACCESS=$dir/access "$@"; }

# find_server sets "server" to the first server on which a command succeeds, and "output" to the command's output.
find_server() {
	: > /tools/errors
	for server in "$NAME-server-0" "$NAME-server-1" "$NAME-server-2"; do
		if output=$(on_server "$@" 2>> /tools/errors); then return 0; fi
	done
	cat /tools/errors >&2
	return 1
}

# download saves a script's output. The checksum of gzip detects a stream that "kubectl exec" has cut short.
download() { # FILE SCRIPT ARGUMENT
	on_server sh -o pipefail -c "{ $2; } | gzip -1" sh "$3" > "$partial/$1"
	gzip -t "$partial/$1"
}

# The garbage collection deletes blobs while tar is running. Any other error fails the backup.
archive='cd "$1" || exit
	{ errors=$(tar -c mw-*/* 2>&1 >&3); status=$?; } 3>&1
	[ $status -le 1 ] && ! printf %s "$errors" | grep -v -e ": No such file or directory" -e "error exit delayed" >&2'

mkdir -p "/backup/$NAME"
cd "/backup/$NAME"
rm -rf .partial-* # from failed jobs
name=$(date -u +%Y%m%d-%H%M%S)
partial=$(mktemp -d .partial-XXXXXX)
trap 'rm -rf "$partial"' EXIT

find_server mw store --output id || fail "no server has answered; a backup needs a running quorum"
store=$output
download server.gz 'mw server backup --data "$1" -' $dir/server

# The blobs come second, so that they include all blobs that the server's backup refers to.
echo "$store" > "$partial/store"
case $store in
/*)
	find_server sh -c 'ls "$1"/mw-*/mw-store' sh "$store" ||
		fail "no running server has the blob store $store; start that server, or restore the store"
	download blobs.tar.gz "$archive" "$store"
	;;
s3://*) echo "the backup does not include the blob store $store" ;;
esac

sync "$partial"/* "$partial"
mv -T "$partial" "$name"
sync .
for old in $(ls -rd [0-9]*-[0-9]* | tail -n "+$((KEEP + 1))"); do
	mv "$old" ".partial-$old" # An interrupted deletion must not leave half a backup.
done
rm -rf .partial-[0-9]*-*
echo "created the backup $name ($(du -sh "$name" | cut -f1)); the volume has these backups:"
ls
