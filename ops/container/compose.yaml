# Three machines on one Docker host (docs/operate/containers.md). With the image built:
#   docker compose up -d
#   docker compose run --rm shardctl create
#   docker compose run --rm shardctl put greeting hello
name: shardglass

x-container: &container
  image: ${SHARDGLASS_IMAGE:-shardglass:0.7.0}
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-machine: &machine
  <<: *container
  command: [serve]
  environment:
    SHARDGLASS_JOIN: kv1,kv2,kv3
    SHARDGLASS_ALIASES: localhost
    SHARDGLASS_DATA: /data/shardglass
    SHARDGLASS_SECRET_FILE: /secret/cluster.secret
  depends_on:
    secret: { condition: service_completed_successfully }
  restart: unless-stopped
  stop_grace_period: 60s
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - >-
        https.get('https://127.0.0.1:4100/readyz/rollout', { rejectUnauthorized: false },
        response => process.exit(response.statusCode === 200 ? 0 : 1))
    interval: 10s

services:
  # Makes the secret once. The admin's token stays in a volume that no machine mounts.
  secret:
    <<: *container
    entrypoint: [sh, -ec]
    command:
      - |
        [ ! -s /secret/cluster.secret ] || exit 0
        [ -s /data/admin/cluster.secret ] || shardglass secret --out /data/admin
        cp /data/admin/cluster.secret /secret/
    network_mode: none
    volumes: ['admin:/data', 'secret:/secret']

  kv1:
    <<: *machine
    hostname: kv1
    volumes: ['kv1:/data', 'secret:/secret:ro']
    ports: ['127.0.0.1:4200:4200', '127.0.0.1:4379:4379', '127.0.0.1:4400:4400']
  kv2:
    <<: *machine
    hostname: kv2
    volumes: ['kv2:/data', 'secret:/secret:ro']
    ports: ['127.0.0.1:5200:4200', '127.0.0.1:5379:4379', '127.0.0.1:5400:4400']
  kv3:
    <<: *machine
    hostname: kv3
    volumes: ['kv3:/data', 'secret:/secret:ro']
    ports: ['127.0.0.1:6200:4200', '127.0.0.1:6379:4379', '127.0.0.1:6400:4400']

  # The profile keeps `up` from starting this service.
  shardctl:
    <<: *container
    profiles: [admin]
    entrypoint: [shardctl]
    environment:
      SHARDGLASS_SHARDMASTERS: https://kv1:4200,https://kv2:4200,https://kv3:4200
      SHARDGLASS_TOKEN_FILE: /data/admin/admin.token
      SHARDGLASS_TLS_CA: /data/admin/ca.crt
    volumes: ['admin:/data']

volumes:
  admin:
  secret:
  kv1:
  kv2:
  kv3:
