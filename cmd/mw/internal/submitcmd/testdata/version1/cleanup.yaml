name: cleanup
timeout: 1h
secret: [PAGER, DB=database]
on-failure: ./alert "$PAGER" "$OWN"
defaults: {dir: /srv, secret: [SHARED, OTHER]}
tasks:
  lock: {queue: night, secret: [OWN], run: ./lock, on-failure: ./alert $OWN $DB}
  lint: {allow-failure: true, dir: /tmp, run: ./lint}
  load: {after: [lock, lint], env: {DB: none}, run: ./load}
  rescue: {after-failed: load, run: ./rescue}
  unlock: {finally: true, after: lock, run: ./unlock $SHARED}
  report: {finally: true, after-any: [load, unlock], script: "echo $PAGER\n"}
