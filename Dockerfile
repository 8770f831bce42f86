# The image of one peer. Build: docker build -t sailring .
FROM node:26-slim AS build
WORKDIR /opt/sailring
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY tsconfig.json ./
COPY src src
RUN npm run bundle

FROM node:26-slim AS dependencies
WORKDIR /opt/sailring
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund && npm cache clean --force

FROM node:26-slim
LABEL org.opencontainers.image.title="Sailring" \
      org.opencontainers.image.description="A clustered load balancer for SIP and HTTP with session affinity and failover" \
      org.opencontainers.image.licenses="Apache-2.0"
ENV NODE_ENV=production
WORKDIR /opt/sailring
COPY --from=dependencies /opt/sailring/node_modules node_modules
COPY --from=build /opt/sailring/dist dist
COPY package.json LICENSE README.md ./
COPY proto proto
COPY dcr-examples dcr-examples
COPY deploy deploy
RUN chmod +x /opt/sailring/dist/main.js && ln -s /opt/sailring/dist/main.js /usr/local/bin/sailring
# A peer keeps its data folder here. Mount a volume to keep it when the container is replaced.
RUN install -d -o node -g node /data
ENV XDG_STATE_HOME=/data
USER node
# SIP, HTTP, gossip, link. By default, the admin server listens on the container's loopback.
EXPOSE 5060/udp 5060/tcp 8080/tcp 7946/udp 7946/tcp 7947/tcp
# The check asks for liveness, not readiness: restarting a draining peer would end its calls.
HEALTHCHECK --interval=5s --timeout=3s --start-period=15s --retries=3 \
  CMD ["node", "deploy/probe.mjs", "livez"]
# The peer is process 1 itself, so the signal reaches it and it drains.
STOPSIGNAL SIGTERM
ENTRYPOINT ["node", "dist/main.js"]
CMD ["start", "-c", "/etc/sailring/peer.yaml"]
