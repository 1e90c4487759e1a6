# Makes this pod's volume the only server's volume, and exits. The arguments are further flags of "mw cluster restore".
# BACKUP is the name of a backup of backup.sh, "latest", or empty for the volume's own data.
# POOLS is the label selector of the pools. The script can be repeated.
set -eu -o pipefail
dir=/var/lib/mw/cluster
backups=/backup/$NAME
server=$(hostname)

fail() { echo "$*" >&2; exit 1; }
list_backups() { ls "$backups" 2> /dev/null | grep '^[0-9]*-[0-9]*$' || true; }

backup=${BACKUP:-latest} # Without BACKUP, the latest backup can still replace a lost blob store.
[ "$backup" != latest ] || backup=$(list_backups | tail -n 1)
if [ -n "$BACKUP" ]; then
	[ -e "$backups/$backup/server.gz" ] || fail "there is no backup $BACKUP; $backups has these backups:" $(list_backups)
	echo "restoring the backup $backup"
	gzip -dc "$backups/$backup/server.gz" > "/tmp/$backup"
	set -- "$@" "/tmp/$backup"
elif [ ! -e $dir/server ]; then
	fail "the volume of $server has no data; choose another recovery.server, or set recovery.backup"
fi
[ -e $dir/grant.json ] || set -- --no-worker "$@"

# The command keeps running as a server, so it is stopped when it is ready. Its join token stays out of the log.
rm -f /tmp/output
mkfifo /tmp/output
mw cluster restore --yes --address "$server.$NAME-server.$NAMESPACE.svc" "$@" > /tmp/output 2>&1 &
restore=$!
trap 'kill $restore; exit 1' TERM
is_restored=false
is_paused=false
while IFS= read -r line; do
	case $line in
	"mw cluster join "* | *"to add a server, run"*) ;;
	"$server is ready") is_restored=true; kill $restore ;;
	*"mw queue resume --restored"*) is_paused=true ;;
	"mw: hint: "*systemctl*) echo "scale $NAME-server to 0, wait until its pods are gone, and create this pod again" ;;
	*) echo "$line" ;;
	esac
done < /tmp/output
wait $restore
$is_restored || fail "the restore was interrupted"

if [ -e "$backups/$backup/blobs.tar.gz" ]; then
	store=$(cat "$backups/$backup/store")
	if [ -n "$BACKUP" ] || [ ! -d "$store" ] || [ -e $dir/restoring-blobs ]; then
		echo "restoring the blob store from the backup $backup"
		touch $dir/restoring-blobs
		mkdir -p "$store"
		gzip -dc "$backups/$backup/blobs.tar.gz" | tar -x -C "$store"
		sync -f "$store"
		rm $dir/restoring-blobs
	fi
fi

kubectl="kubectl --namespace $NAMESPACE"
others=$(printf 'pvc/data-%s\n' "$NAME-server-0" "$NAME-server-1" "$NAME-server-2" | grep -vxF "pvc/data-$server" | xargs)
cat << END

The recovery has succeeded. Run these commands, but omit "mw store adopt" if the original cluster still uses the store:

  $kubectl delete --ignore-not-found pod/$NAME-recovery $others
  $kubectl scale --replicas 3 statefulset/$NAME-server
  $kubectl rollout status statefulset/$NAME-server
  $kubectl exec $server -- mw store adopt
  $kubectl exec $server -- mw store verify
END
# The backup lacks the hosts and tokens of newer pods.
[ -z "$BACKUP" ] || echo "  $kubectl rollout restart deployment --selector $POOLS"
! $is_paused || cat << END

All queues and schedules are paused. Cancel the tasks that must not run again, and then run:

  $kubectl exec $server -- mw queue resume --restored
END
