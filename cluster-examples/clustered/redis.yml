# Redis with two replicas, and a Sentinel beside each. Clients ask redis:26379 for the primary "main".
services:
  redis:
    image: localhost/redis:1
    hostname: redis-{{.Task.Slot}}
    user: member
    init: true
    command: [sh, /start.sh]
    configs: [{ source: redis-start, target: /start.sh }]
    volumes: ["redis:/data"]
    networks: [members]
    stop_grace_period: 1m
    healthcheck:
      test: redis-cli -p 26379 ping && redis-cli info replication | grep -E 'role:master|master_link_status:up'
      interval: 10s
      timeout: 10s
      retries: 6
      start_period: 10m
      start_interval: 1s
    deploy:
      replicas: 3
      placement:
        x-anti-affinity: ["service=redis,soft"]
      update_config: { delay: 10s }

volumes:
  redis: { name: "{{.Service.Name}}-data-{{.Task.Slot}}" }

networks:
  members: { internal: true }

configs:
  redis-start: { file: redis.sh }
