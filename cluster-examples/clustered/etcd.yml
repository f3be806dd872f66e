# Three members of etcd. Clients on the network connect to etcd:2379.
services:
  etcd:
    image: localhost/etcd:1
    hostname: etcd-{{.Task.Slot}}
    user: member
    init: true
    command: [sh, /start.sh]
    configs: [{ source: etcd-start, target: /start.sh }]
    volumes: ["etcd:/data"]
    networks: [members]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]
      interval: 10s
      timeout: 10s
      retries: 6
      start_period: 10m
      start_interval: 1s
    deploy:
      replicas: 3
      placement:
        x-anti-affinity: ["service=etcd,soft"]

volumes:
  etcd: { name: "{{.Service.Name}}-data-{{.Task.Slot}}" }

networks:
  members: { internal: true }

configs:
  etcd-start: { file: etcd.sh }
