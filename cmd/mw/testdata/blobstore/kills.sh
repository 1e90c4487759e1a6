# Kills a process in the middle of a transfer, for each TRANSFER:VICTIM in $KILLS. Every task must
# finish, and the store alone must have its complete artifacts.
size=3000000
crash w2

# A slow link makes a transfer last until the victim has been killed.
slow='root tbf rate 2mbit burst 32k latency 50ms'
throttle() { # MACHINE sent|received
	if [ $2 = sent ]; then tc -n $1 qdisc add dev eth0 $slow; else tc qdisc add dev to-$1 $slow; fi
	link=($1 $2 $($2 $1))
}

interrupt() {
	local machine=${link[0]} direction=${link[1]} start=${link[2]}
	await '[ $(($($direction $machine) - start)) -gt 150000 ]'
	case $victim in
	guard) kill -9 $(cat /proc/${pid[w1]}/task/*/children) ;;
	*) crash $victim ;;
	esac
	[ $(($($direction $machine) - start)) -lt $size ] || fail 'the transfer finished before the kill'
	if [ $direction = sent ]; then tc -n $machine qdisc del dev eth0 root; else tc qdisc del dev to-$machine root; fi
	start $victim
}

# client TRANSFER DIRECTION COMMAND runs a command that must succeed, unless it is the victim itself.
client() {
	[ $transfer = $1 ] || { on me "$3" >> me.log 2>&1; return; }
	throttle me $2
	spawn me "$3"
	interrupt
	if [ $victim = me ]; then
		[ ! -e me/out/copy ] || fail 'the killed client left a partial file'
		spawn me "$3"
	fi
	wait ${pid[me]}
}

# The task's input is named after the case. Its output, result and file all go to the store.
command='tr a-z A-Z < $NAME > copy; head -c 100000 $NAME; head -c 200000 $NAME > $MW_RESULT'
declare -A ids
for kill in $KILLS; do
	transfer=${kill%:*} victim=${kill#*:} name=${kill/:/-}
	[ $victim != s3 ] || [ $BACKEND = s3 ] || continue
	echo "$SECONDS s: killing $victim during $transfer"
	on me "head -c $((size * 3 / 4)) /dev/urandom | base64 -w0 > $name; rm -rf out"
	client input-upload sent "mw submit --detach --hold --name $name --env NAME=$name --input $name '$command'"
	ids[$name]=$(on me "mw ps --name $name -o id")
	case $transfer in
	input-download) throttle w1 received ;;
	artifact-upload) throttle w1 sent ;;
	esac
	on me "mw release ${ids[$name]}" >> me.log 2>&1
	case $transfer in input-download | artifact-upload) interrupt ;; esac
	on me "mw wait ${ids[$name]}" >> me.log 2>&1
	client artifact-download received "mw files ${ids[$name]} -C out"
	on me "tr a-z A-Z < $name | cmp - out/copy"
done

crash w1
rm -rf w1/.local
on m 'mw store gc' >> me.log
for name in ${!ids[@]}; do
	on me "rm -rf out; mw files ${ids[$name]} -C out; tr a-z A-Z < $name | cmp - out/copy
		mw logs ${ids[$name]} | cmp - <(head -c 100000 $name)
		mw results ${ids[$name]} | tr -d '\n' | cmp - <(head -c 200000 $name)" 2>> me.log
done
echo "${#ids[@]} tasks are done and complete"
