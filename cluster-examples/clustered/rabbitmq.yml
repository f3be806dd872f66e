# Three members of RabbitMQ. Clients connect to rabbitmq:5672 as "app", and use quorum queues.
services:
  rabbitmq:
    image: localhost/rabbitmq:1
    hostname: rabbitmq-{{.Task.Slot}}
    user: member
    init: true
    command: [sh, /start.sh]
    configs: [{ source: rabbitmq-start, target: /start.sh }]
    secrets: [password]
    volumes: ["rabbitmq:/data"]
    networks: [members]
    stop_grace_period: 1m
    healthcheck:
      test: test ! -e /data/joining && nc 127.0.0.1 5672 </dev/null
      interval: 10s
      timeout: 10s
      retries: 6
      start_period: 10m
      start_interval: 1s
    deploy:
      replicas: 3
      placement:
        x-anti-affinity: ["service=rabbitmq,soft"]
      update_config: { delay: 10s }

volumes:
  rabbitmq: { name: "{{.Service.Name}}-data-{{.Task.Slot}}" }

networks:
  members: { internal: true }

configs:
  rabbitmq-start: { file: rabbitmq.sh }

secrets:
  password: { environment: PASSWORD }
