name: parameters-$(mw.params.day)
key: run-$day
params: {day: 2027-01-05, count: 3}
label: {day: $(mw.params.day)}
on-success: echo "$(mw.params.day)"
defaults: {env: {OUT: out/$(mw.params.day)}, retries: $(mw.params.count), queue: night}
tasks:
  line: echo '$(mw.params.day)' $((1 + $(mw.params.count))) $$(mw.params.day) $(mw.item)
  words: {run: [echo, $(mw.params.day), $day], unique: 'words-${day}'}
  source: {script: "#!/usr/bin/python3\nprint('$(mw.params.day)')\n"}
  call: {handler: load, run: {day: $(mw.params.day)}}
  condition: {after: line, if: 'steps.line.result > "$(mw.params.count)"', skip-on: 99, run: 'true'}
  later: {after: line, in: 5m, expire: 1h, hold: true, cpus: 2, mem: 1G, run: 'true'}
