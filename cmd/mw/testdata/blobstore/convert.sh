# Converts $FILES files, kills the workers, and fetches all files, logs and results from the store.
on me "mkdir in want
	for i in \$(seq 1000 $((FILES + 999))); do seq \$i \$((i + i % 7 * 3000)) > in/\$i; tac in/\$i > want/\$i; done"
on me 'mw each --name convert --input {} "tac {} > {/}; cat {}; sha256sum {/} > \$MW_RESULT" ::: in/* > /dev/null'
id=$(on me 'mw ps --name convert -o id')
for name in w1 w2; do
	[ -n "$(find $name -path '*/inputs/*')" ] || fail "$name ran no element"
	crash $name
	rm -rf $name/.local
done

verify() {
	on me "rm -rf got; mw files $id -C got; diff -r want got
		mw logs $id | cmp - <(cat in/*)
		mw results $id | awk 'NR > 1 { print \$(NF - 1), \$NF }' | cmp - <(cd want; sha256sum * | tr -s ' ')"
}
verify
on m 'mw store adopt; mw store gc' >> me.log
on me 'mw store verify' >> me.log 2>&1
verify
echo "$FILES files, logs and results are correct"

# A client may not change the store. The master's role may, and the change is audited.
if on me 'mw store unset' 2>> me.log; then fail 'a client has turned the store off'; fi
if on me 'mw store adopt' 2>> me.log; then fail 'a client has adopted the store'; fi
on me 'mw audit' | grep 'store set' > /dev/null

# The artifacts go with their task.
artifacts() {
	if [ $BACKEND = s3 ]; then
		on s3 'weed shell -master 127.0.0.1:9333 <<< "fs.meta.save -v -o listing /buckets" 2>&1'
	else
		find m -type f
	fi | sed -En '\,/mw-.*/tasks/.*[0-9a-f]{64},p'
}
[ -n "$(artifacts)" ] || fail 'the store has no artifacts'
on me "mw rm $id" 2>> me.log
on m 'mw store gc' >> me.log
left=$(artifacts)
[ -z "$left" ] || fail "garbage is left: $left"
