# Keeps a valid API token in each Secret that TOKENS lists. This file precedes setup.sh.
#
# Helm and GitOps tools delete, recreate and restore Secrets while pods still use their tokens. So a Secret that needs
# a token gets another one, and the earlier token is revoked only after the pods that could have read it have stopped.
#
# The first token of a pool or of Prometheus is named helm-SECRET. All other tokens are named
# helm.SECRET.RIGHTS.RANDOM, where RIGHTS is a hash of their flags. After a rollback, the chart of 1.5 ignores those.
token_names='^helm-|^helm\.[a-z0-9-]+(\.[0-9a-f]{6}){2}$'

secret_of() { echo "${1#helm?}" | cut -d. -f1; }
sha256() { printf %s "$1" | sha256sum | cut -d' ' -f1; }

# read_token_records prints the name and the znode of each of the chart's tokens. The znode has the token's hash.
read_token_records() {
	on_server sh -ec '
		names=$(mw token ls --output id)
		for name in $(echo "$names" | grep -E "$1"); do
			record=$(mw zk get "/tokens/$name")
			echo "$name $record"
		done' sh "$token_names"
}

# name_of prints the name of a token, or nothing unless token_records has the token.
name_of() { echo "$token_records" | grep -F "\"$(sha256 "$1")\"" | cut -d' ' -f1; }

# update_api_token gives a Secret a valid token with these flags, and adds that token's name to current_tokens.
update_api_token() { # SECRET FLAG...
	secret=$1
	shift
	prefix=helm.$secret.$(sha256 "$*" | cut -c1-6)
	stored=$(read_secret "$secret" token)
	name=$(name_of "$stored")
	[ -z "$name" ] || rm -f "/tools/users/$name" # Any pod can have read this token.
	case $name in
	"helm-$secret" | "$prefix".*)
		if is_application_secret && [ "$(read_secret "$secret" ca.crt)" != "$ca" ]; then write_api_token "$stored"; fi
		;;
	*)
		pending=/tools/pending-$secret # If the Secret cannot be written, the next try uses the same token.
		touch "$pending"
		name=$(name_of "$(cat "$pending")")
		[ -n "$name" ] || create_api_token "$@" > "$pending"
		write_api_token "$(cat "$pending")"
		;;
	esac
	rm -f "/tools/pending-$secret"
	current_tokens="$current_tokens$name$newline"
}

is_application_secret() { [ "$secret" != "${secret#token-}" ]; }

write_api_token() {
	if is_application_secret; then
		write_secret "$secret" token "$1" url "$URL" ca.crt "$ca$newline"
	else
		write_secret "$secret" token "$1"
	fi
}

# create_api_token prints a new token, and sets "name" to its name.
create_api_token() { # FLAG...
	earlier=$(echo "$token_records" | grep -E "^helm[-.]$secret[. ]" || true)
	name=$prefix.$(head -c 16 /dev/urandom | sha256sum | cut -c1-6)
	is_application_secret || [ -n "$earlier" ] || name=helm-$secret
	on_server mw token create "$name" "$@" $(replaces_flag "$*")
}

# replaces_flag lets a new token take over the tasks and schedules of the owner's latest earlier token.
replaces_flag() { # FLAGS
	owner=$(echo "$1" | sed -nE 's/^--role (user|admin) --owner ([^ ]+).*/\2/p')
	latest=$(echo "$earlier" | grep -F "\"owner\":\"$owner\"" | grep -E '"role":"(user|admin)"' |
		sed -E 's/.*"created":"([^"]*)".*/\1 &/' | sort | tail -n 1 | cut -d' ' -f2-)
	for list in queue handler; do # With --replaces, the new token would keep a list that its flags lack.
		case "$1 $latest" in
		*" --$list "*) ;;
		"--role user "*"\"${list}s\":"*) return 0 ;;
		esac
	done
	[ -z "$latest" ] || echo "--replaces ${latest%% *}"
}

# secrets_of_pods prints the UID of each unfinished pod in the namespace, and the names of the Secrets that it refers to.
secrets_of_pods() {
	names='{.spec..secretKeyRef.name} {.spec..secretRef.name} {.spec..secretName} {.spec..secret.name}'
	kube get pods --field-selector 'status.phase!=Succeeded,status.phase!=Failed' \
		--output "jsonpath={range .items[*]}{.metadata.uid} $names {\"\\n\"}{end}"
}

# revoke_unless_used revokes a token that no Secret of the release has, or records the pods that may still use it.
revoke_unless_used() { # NAME
	secret=$(secret_of "$1") users=/tools/users/$1
	pods=$(secrets_of_pods)
	pods=$(echo "$pods" | grep -F " $NAME-$secret " | cut -d' ' -f1)
	# Later pods get the Secret's new token. A removed Secret gets none, and may not have been pruned yet.
	if [ -e "$users" ] && has_line "$(wanted_secrets)" "$secret"; then
		pods=$(echo "$pods" | grep -xFf "$users" || true)
	fi
	if [ -n "$pods" ]; then
		echo "$pods" > "$users"
	else
		on_server mw token revoke "$1"
		rm -f "$users"
	fi
}

wanted_secrets() { echo "$TOKENS" | cut -d' ' -f1; }

update_api_tokens() {
	current_tokens=''
	token_records=$(read_token_records)
	for wanted in $(wanted_secrets); do
		update_api_token $(echo "$TOKENS" | grep "^$wanted ")
	done
	mkdir -p /tools/users
	for token in $(echo "$token_records" | cut -d' ' -f1); do
		has_line "$current_tokens" "$token" || revoke_unless_used "$token"
	done
}

# observe_token_users prints the running pods that keep an earlier token valid.
observe_token_users() {
	users=$(cat /tools/users/* 2> /dev/null)
	[ -z "$users" ] || secrets_of_pods | cut -d' ' -f1 | grep -xF "$users"
}

