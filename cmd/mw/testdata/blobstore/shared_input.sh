# Each worker downloads an input once, although $ELEMENTS elements share it.
size=4000000
on me "head -c $size /dev/urandom > shared"
declare -A earlier=([w1]=$(received w1) [w2]=$(received w2))
on me "mw submit --array 1-$ELEMENTS --input shared 'wc -c < shared'" | grep -cx $size | grep -x $ELEMENTS > /dev/null
for name in w1 w2; do
	bytes=$(($(received $name) - earlier[$name]))
	echo "$name received $bytes bytes for an input of $size bytes and $ELEMENTS elements"
	[ $bytes -ge $size ]
	[ $bytes -lt $((2 * size)) ]
done
