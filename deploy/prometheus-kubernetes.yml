# Prometheus for kubernetes.yaml, or for the Helm chart without a ServiceMonitor. It gets the metrics of all servers,
# masters, hosts and workers. Replace NAMESPACE with mw's namespace, and put alerts.yml and these files next to it:
#
#   kubectl exec mw-server-0 -- cat /var/lib/mw/cluster/ca.pem > ca.pem
#   kubectl exec mw-server-0 -- mw token create prometheus --role viewer > mw.token
#
# Do not also scrape the servers' pods by their annotations, because the masters' tasks would count twice.
global: {scrape_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: mw
    scheme: https
    tls_config: &tls {ca_file: ca.pem, server_name: mw-api}
    authorization: &token {type: Bearer, credentials_file: mw.token}
    http_sd_configs:
      - {url: "https://mw-server.NAMESPACE.svc:7182/metrics/targets", refresh_interval: 15s, tls_config: *tls, authorization: *token}
    relabel_configs: # The addresses in kubernetes.yaml resolve only in their own namespace.
      - {source_labels: [__address__], regex: '(.+\.mw-server):7182', target_label: __address__, replacement: "${1}.NAMESPACE.svc:7182"}
