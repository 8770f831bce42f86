# Each job calls a command that contributors can also run on their own machines; see CONTRIBUTING.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    name: Types, lint, format and import rules
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-node@v5
        with: { node-version: 26, cache: npm }
      - run: npm ci
      - run: npm run check

  quick:
    name: Quick suite on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      # Some tests read earlier releases from the history.
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: actions/setup-node@v5
        with: { node-version: 26, cache: npm }
      - run: npm ci
      - run: npm test

  full:
    name: Full suite
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The script installs packages of Debian 12. The tests create network namespaces, and need an init process that reaps orphans.
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size 1g --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - name: Let root use the clone, which belongs to the runner's user
        run: git config --system --add safe.directory '*'
      - run: .ci/run

  compose:
    name: Calls through Docker Compose
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: docker compose up --build --detach
      - name: Wait until the peers have formed a cluster
        timeout-minutes: 2
        run: until docker compose exec -T peer-1 sailring status | grep '^3 of 3 instances up'; do sleep 1; done
      - run: docker compose --profile sipp run --rm -T sipp
      - if: failure()
        run: docker compose logs
      - if: always()
        run: docker compose down --timeout 30
