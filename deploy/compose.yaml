# Three servers, a master and a worker on one machine, for experimenting with failures.
# Every process has an access file, so all traffic is encrypted. Run these commands in
# this directory:
#
#   docker load < mw-1.2.0-image-amd64.tar
#   mw access new --authority authority zk1,zk2,zk3
#   mw access issue --authority authority --role server
#   mw access issue --authority authority --role master m1
#   mw access issue --authority authority --role worker w1
#   docker compose up -d
#   docker compose exec zk1 mw server status
#   docker compose kill zk2
#   docker compose exec zk1 mw submit 'echo still here'
#   docker compose scale worker=3
name: mw

x-role: &role
  image: mw:1
  restart: always
  environment:
    MW_CONNECT_TIMEOUT: "0" # wait indefinitely for the servers at start-up

x-server: &server
  <<: *role
  command: ["server"]
  healthcheck:
    test: ["CMD-SHELL", "mw server status --server $$(hostname):2181"]
    interval: 5s
    start_period: 10s

services:
  zk1:
    <<: *server
    hostname: zk1
    volumes: ["zk1:/var/lib/mw"]
    secrets: [{source: zk1, target: /etc/mw/access}]
  zk2:
    <<: *server
    hostname: zk2
    volumes: ["zk2:/var/lib/mw"]
    secrets: [{source: zk2, target: /etc/mw/access}]
  zk3:
    <<: *server
    hostname: zk3
    volumes: ["zk3:/var/lib/mw"]
    secrets: [{source: zk3, target: /etc/mw/access}]
  master:
    <<: *role
    command: ["master"]
    secrets: [{source: m1, target: /etc/mw/access}]
  worker:
    <<: *role
    command: ["worker", "--run-as", "mw"]
    secrets: [{source: w1, target: /etc/mw/access}]
    stop_grace_period: 1m # time to finish running tasks; longer tasks are reassigned

volumes: {zk1: {}, zk2: {}, zk3: {}}

secrets:
  zk1: {file: zk1.access}
  zk2: {file: zk2.access}
  zk3: {file: zk3.access}
  m1: {file: m1.access}
  w1: {file: w1.access}
