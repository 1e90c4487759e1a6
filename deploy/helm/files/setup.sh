# Creates the cluster, admits servers that have no data, and keeps valid credentials in the release's Secrets.
# Every step can be repeated. Each line of TOKENS has a Secret's name and the flags of its API token.
# The arguments are the flags of "mw sso set".
PATH=$PATH:/tools
dir=/var/lib/mw/cluster
newline='
'

kube() { timeout 60 kubectl "$@"; }
on_server() { kube exec "$server" --container server -- env MW_ACCESS=$dir/access "$@"; }
has_line() { echo "$1" | grep -qxF -- "$2"; }
read_key() { kube get secret "$1" --output "go-template={{with .data}}{{with index . \"$2\"}}{{base64decode .}}{{end}}{{end}}"; }
read_secret() { read_key "$NAME-$1" "$2"; }

write_secret() { # SECRET KEY VALUE [KEY VALUE]...
	secret=$1 data=''
	while shift && [ $# != 0 ]; do
		data="$data${data:+,}\"$1\": \"$(printf %s "$2" | base64 -w 0)\""
		shift
	done
	echo "{\"data\": {$data}}" | kube patch secret "$NAME-$secret" --type merge --patch-file /dev/stdin
}

# server_state prints "empty" for a server that waits in server.sh, "member" for a server of a complete cluster,
# and otherwise "starting".
server_state() {
	kube exec "$1" --container server -- sh -c "
		if [ -e /tmp/waiting ]; then echo empty
		elif grep -qs '\"first\": true' $dir/host.json && ! grep -q '\"initialized\": true' $dir/host.json; then echo starting
		elif [ -e $dir/grant.json ]; then echo member
		else echo starting; fi" 2> /dev/null || echo starting
}

create_cluster() {
	ca=$(read_secret ca ca.crt)
	if [ -n "$ca" ]; then
		echo "all servers have lost their data; restore their volumes, or delete the key ca.crt of the Secret $NAME-ca to create an empty cluster"
		return
	fi
	echo "creating the cluster on $NAME-server-0"
	write_secret join accounts "" # see update_accounts
	kube exec "$NAME-server-0" --container server -- mv /tmp/waiting /tmp/create
}

admit_server() {
	echo "admitting $1"
	token=$(on_server mw cluster token create --role server)
	echo "$token" | kube exec --stdin "$1" --container server -- sh -ec 'umask 077; cat > /tmp/join.token; rm /tmp/waiting'
}

update_ca() {
	ca=$(on_server cat $dir/ca.pem)
	stored=$(read_secret ca ca.crt)
	[ "$ca" = "$stored" ] || write_secret ca ca.crt "$ca$newline"
}

# Every new pod of a pool joins, so the token does not expire. A rotation of the CA revokes it.
update_join_token() {
	stored=$(read_secret join id)
	if [ -z "$stored" ] || ! has_line "$join_ids" "$stored"; then
		token=$(on_server mw cluster token create --role worker --expires 0)
		write_secret join token "$token" id "$(echo "$token" | cut -d_ -f3)"
	fi
}

# Under the Pod Security level "restricted", no worker can isolate owners. update_accounts returns to the mode isolated
# only if the chart has selected the mode shared.
update_accounts() {
	is_managed=$(read_secret join accounts)
	if [ "$POD_SECURITY" = restricted ] && [ -z "$is_managed" ]; then
		on_server mw cluster accounts shared
		write_secret join accounts shared
	elif [ "$POD_SECURITY" != restricted ] && [ -n "$is_managed" ]; then
		on_server mw cluster accounts isolated
		write_secret join accounts ""
	fi
}

# update_sso applies the script's arguments. It turns single sign-on off only if the chart has turned it on.
update_sso() {
	is_managed=$(read_secret join sso)
	if [ $# != 0 ]; then
		[ -n "$is_managed" ] || write_secret join sso true
		client_secret=$(read_key "$SSO_SECRET" "$SSO_KEY")
		[ -n "$client_secret" ] || { echo "the Secret $SSO_SECRET has no key $SSO_KEY; check sso.clientSecret"; exit 1; }
		echo "$client_secret" | kube exec --stdin "$server" --container server -- \
			env MW_ACCESS=$dir/access mw sso set --client-secret-file - "$@"
	elif [ -n "$is_managed" ]; then
		on_server mw sso off
		write_secret join sso ""
	fi
}

# reconcile fails until all servers are members.
reconcile() {
	members='' empty='' join_ids=''
	for pod in "$NAME-server-0" "$NAME-server-1" "$NAME-server-2"; do
		case $(server_state "$pod") in
		member) members="$members $pod" ;;
		empty) empty="$empty $pod" ;;
		esac
	done
	[ "$(echo "$empty" | wc -w)" != 3 ] || { create_cluster; exit 1; }
	is_reachable=false
	for server in $members; do
		if join_ids=$(on_server mw cluster token ls --output id); then
			is_reachable=true
			break
		fi
	done
	$is_reachable || { echo "waiting for a quorum of servers, or for three running servers without data"; exit 1; }

	update_ca
	for pod in $empty; do admit_server "$pod"; done
	update_accounts
	update_join_token
	update_api_tokens
	update_sso "$@"
	touch /tools/ready
	[ "$(echo "$members" | wc -w)" = 3 ]
}

# observe prints a text that changes with the servers' pods, the Secrets and the tokens in use, and every five minutes.
observe() {
	secrets=$(echo "$TOKENS" | awk -v name="$NAME" 'NF { print "secret/" name "-" $1 }')
	kube get "pod/$NAME-server-0" "pod/$NAME-server-1" "pod/$NAME-server-2" "secret/$NAME-ca" "secret/$NAME-join" $secrets \
		${SSO_SECRET:+"secret/$SSO_SECRET"} --output 'jsonpath={.items[*].metadata.resourceVersion}'
	observe_token_users
	echo " $(($(date +%s) / 300))"
}

trap exit TERM
reconciled=''
while :; do
	observed=$(observe)
	if [ "$observed" != "$reconciled" ]; then
		(set -e; reconcile "$@") # NB: "set -e" has no effect inside a condition.
		[ $? != 0 ] || reconciled=$observed
	fi
	if [ -e /tools/ready ]; then sleep 10; else sleep 2; fi &
	wait
done
