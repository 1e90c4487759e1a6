# Prometheus for a manual set-up of mw. For "mw cluster", use the configuration in
# docs/operations/cluster.md instead. Start the processes with
#
#   mw server --metrics 0.0.0.0:7000 --insecure …
#   mw master --metrics 0.0.0.0:9101 --insecure …
#   mw worker --metrics 0.0.0.0:9102 --insecure …
#
# on a network where only Prometheus and trusted people can reach these ports. --insecure
# also applies to --listen, so keep --listen on 127.0.0.1.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: mw-server
    static_configs:
      - targets: ["zk1:7000", "zk2:7000", "zk3:7000"]
  - job_name: mw-master # list the standbys too, because they count the tasks of workers with a token
    static_configs:
      - targets: ["master1:9101", "master2:9101"]
  - job_name: mw-worker
    static_configs:
      - targets: ["worker1:9102", "worker2:9102"]
