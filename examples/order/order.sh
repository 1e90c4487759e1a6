#!/bin/sh
# An order as a durable script. Run these commands in this directory:
#
#   id=$(mw submit --detach --input order.sh 'sh order.sh book')
#   mw send $id approval true
#
# The script restarts from the top after each wait or crash. A finished step prints its stored output.
set -eu
item=$1

payment=$(mw step charge -- sh -c 'echo "charging for $0" >&2; echo "payment-$MW_STEP_KEY"' "$item")
approved=$(mw receive --timeout 72h approval) || [ $? = 124 ] # The exit code of a timeout is 124.
if [ "$approved" != true ]; then
	mw step refund -- echo "refunded $payment" > "$MW_RESULT"
	exit
fi
mw sleep packing 2s
mw step ship -- echo "shipped $item for $payment" > "$MW_RESULT"
