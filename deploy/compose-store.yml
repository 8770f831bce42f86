# Adds PostgreSQL to docker-compose.yml, for the values and alarms of your own module. See docs/deploy/compose.md.
# Copy this file to docker-compose.override.yml, which Compose merges with the shipped one.
services:
  postgres:
    image: postgres:19
    restart: unless-stopped
    environment:
      POSTGRES_USER: sailring
      # PostgreSQL reads the password only when it creates the volume. No port is published.
      POSTGRES_PASSWORD: ${SAILRING_STORE_PASSWORD:?add SAILRING_STORE_PASSWORD to .env}
    # The image keeps each major version in a folder of its own, so it would begin an empty database beside an older one.
    entrypoint:
      - sh
      - -c
      - |
        for file in /var/lib/postgresql/PG_VERSION /var/lib/postgresql/*/docker/PG_VERSION; do
          if [ -s "$$file" ] && [ "$$(cat "$$file")" != "$$PG_MAJOR" ]; then
            echo "The volume has the data of PostgreSQL $$(cat "$$file"), which version $$PG_MAJOR cannot open. Nothing was changed." >&2
            echo 'Follow "Upgrade PostgreSQL" in docs/deploy/compose.md.' >&2
            exit 1
          fi
        done
        exec docker-entrypoint.sh postgres
    volumes: ['store:/var/lib/postgresql']
    # The image listens on TCP only after it has created the database.
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1, -U, sailring], interval: 2s, retries: 30 }
    networks: { cluster: { ipv4_address: 172.28.0.9 } }

  # The peers depend on the sprayer, so the database starts before them and stops after their drain.
  sprayer:
    depends_on: { postgres: { condition: service_healthy } }

volumes:
  store:
