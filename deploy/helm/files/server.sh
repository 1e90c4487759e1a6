# Starts a server. The arguments are the flags that only "mw cluster init" takes.
# A server without data never decides by itself to create a cluster: it waits for setup.sh.
dir=/var/lib/mw/cluster
domain=$(hostname -d) # NAME-server.NAMESPACE.svc.CLUSTER_DOMAIN
flags="--address $POD.$NAME-server.$NAMESPACE.svc --no-worker --wait 1h"
for host in "$NAME-api" "$NAME-api.$NAMESPACE" "$NAME-api.$NAMESPACE.svc" "$NAME-api.${domain#*.}" localhost $HOSTS; do
	flags="$flags --host $host"
done

if grep -qs '"first": true' $dir/host.json; then
	exec mw cluster init $flags "$@" # also completes an interrupted init
elif [ -e $dir/grant.json ]; then
	exec mw cluster join $flags
fi

echo "this server has no data, and waits for the Deployment $NAME-setup"
trap exit TERM
rm -f /tmp/create /tmp/join.token
touch /tmp/waiting
while [ -e /tmp/waiting ]; do sleep 1; done
if [ -e /tmp/create ]; then
	exec mw cluster init $flags "$@"
fi
exec mw cluster join $flags --token-file /tmp/join.token
