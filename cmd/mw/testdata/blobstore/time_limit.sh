# A temporary worker uploads a stopped task's output and checkpoint over a slow link before it exits.
crash w2
rm -rf w2/.local
tc -n w2 qdisc add dev eth0 root tbf rate 2mbit burst 32k latency 50ms
id=$(on me 'mw submit --detach --on is=temporary "seq 20000; seq 150000 > checkpoint; exec sleep 600"')

# The deadline comes 40 seconds before the limit. The checkpoint needs four seconds on this link.
on w2 'mw worker --name temporary --label is=temporary --time-limit 160s' 2>> w2.log
rm -rf w2/.local
on me "mw files --attempt 1 $id -C out; seq 150000 | cmp - out/checkpoint; mw logs $id | cmp - <(seq 20000)"
on me "mw ps --state waiting -o id" | grep -x $id > /dev/null
echo 'the task is waiting again, and its output and checkpoint are in the store'
