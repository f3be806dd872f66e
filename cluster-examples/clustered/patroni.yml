# PostgreSQL with two standbys. Deploy it together with etcd.yml.
services:
  patroni:
    image: localhost/patroni:1
    hostname: patroni-{{.Task.Slot}}
    environment:
      # Patroni caches the address of a name for 10 minutes, so each task needs its own name.
      PATRONI_RESTAPI_CONNECT_ADDRESS: "{{.Task.ID}}:8008"
    user: member
    init: true
    command: [sh, /start.sh]
    configs: [{ source: patroni-start, target: /start.sh }]
    secrets: [password]
    volumes: ["patroni:/data"]
    networks: [members]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:8008/readiness"]
      interval: 10s
      timeout: 10s
      retries: 6
      start_period: 10m
      start_interval: 1s
    deploy:
      replicas: 3
      placement:
        x-anti-affinity: ["service=patroni,soft"]
      update_config: { delay: 10s }

volumes:
  patroni: { name: "{{.Service.Name}}-data-{{.Task.Slot}}" }

networks:
  members: { internal: true }

configs:
  patroni-start: { file: patroni.sh }

secrets:
  password: { environment: PASSWORD }
