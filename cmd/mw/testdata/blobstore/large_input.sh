# Passes $LARGE bytes as an input and as an artifact, within a memory limit.
limit=$((100 * 1000 * 1000 / 1024)) # in KiB
on me "truncate -s $LARGE large; head -c 1000000 /dev/urandom | dd of=large conv=notrunc status=none"

# The worker w2 goes through the master with both back ends.
on me '/usr/bin/time -f %M -o memory mw submit --on is=w2 --input large --fetch out "mv large moved"; cmp large out/moved; rm -r out'
echo "peak memory of the client: $(< me/memory) KiB"
[ $(< me/memory) -lt $limit ]

before=$(sent me)
on me 'mw submit --on is=w1 --input large "wc -c < large"' | grep -x $LARGE > /dev/null
bytes=$(($(sent me) - before))
echo "the second submit sent $bytes bytes"
[ $bytes -lt 100000 ]

checked=0
for process in /proc/[0-9]*; do
	[[ $(tr '\0' ' ' 2> /dev/null < $process/cmdline) =~ ^(/run/bin/)?(mw.[a-z]+) ]] || continue
	memory=$(awk '$1 == "VmHWM:" { print $2 }' $process/status)
	echo "peak memory of ${BASH_REMATCH[2]}: $memory KiB"
	[ $memory -lt $limit ]
	checked=$((checked + 1))
done
[ $checked -ge 6 ] || fail "found $checked processes, want a server, a master, two workers and their guards"
