# A job array with explicit IDs. The equivalent HyperQueue job definition file:
#
#   max_fails = 2
#
#   [[array]]
#   ids = "1,2,50-52"
#   command = ["sh", "-c", "echo $((HQ_TASK_ID * HQ_TASK_ID))"]
#   crash_limit = 3
tasks:
  squares:
    run: [sh, -c, echo $((MW_INDEX * MW_INDEX))]
    array: 1,2,50-52
    max-fails: 2
