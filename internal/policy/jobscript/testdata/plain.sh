# Written for mw alone.
#MW --mem 8G

for f in in/*.wav; do sox "$f" "out/$(basename "$f")" rate 16k; done
