# Tasks with dependencies. The equivalent HyperQueue job definition file:
#
#   [[task]]
#   id = 1
#   command = ["sh", "-c", "echo $FRUIT > left"]
#   env = { "FRUIT" = "apple" }
#
#   [[task]]
#   id = 2
#   command = ["tee", "right"]
#   stdin = "pear\n"
#   time_limit = "1m 10s"
#
#   [[task]]
#   id = 3
#   command = ["cat", "left", "right"]
#   deps = [1, 2]
#   priority = 5
#   [[task.request]]
#   resources = { "cpus" = 2 }
defaults:
  here: true
tasks:
  left:
    run: [sh, -c, echo $FRUIT > left]
    env: {FRUIT: apple}
  right:
    run: [tee, right]
    stdin: "pear\n"
    timeout: 1m10s
  both:
    run: [cat, left, right]
    after: [left, right]
    priority: 5
    cpus: 2
