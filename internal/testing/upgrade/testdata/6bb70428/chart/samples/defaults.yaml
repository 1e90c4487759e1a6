podSecurity: restricted
service: {type: NodePort}
pools:
  plain: {}
  application: {image: application:1, command: [worker]}
