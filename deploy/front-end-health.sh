#!/bin/bash
# Health checks for the sprayers that have none: nftables.conf and nginx.conf. See deploy/README.md.
# The script requests /readyz from every host once a second, and moves traffic off a host that fails twice in a row.
# Run it as root on the sprayer. It needs curl and nft, and for nftables.conf also conntrack.
set -u

# The peers' admin port, and the ports of their listeners.
admin_port=7948
udp_ports='5060'
tcp_ports='5060, 8080'

mode=${1:-}
hosts=("${@:2}")
if [[ ! $mode =~ ^(nftables|nginx)$ || ${#hosts[@]} == 0 ]]; then
  echo "usage: $0 nftables|nginx IPV4_ADDRESS..." >&2
  exit 2
fi
for host in "${hosts[@]}"; do
  [[ $host =~ ^[0-9]+(\.[0-9]+){3}$ ]] || { echo "\"$host\" is not an IPv4 address; list each host by its address" >&2; exit 2; }
done
programs=(curl nft)
[[ $mode == nftables ]] && programs+=(conntrack)
for program in "${programs[@]}"; do
  command -v "$program" >/dev/null || { echo "$program was not found; install it" >&2; exit 1; }
done

# A host is "ready", "unready" (its peer responds with an error, as during a drain) or "down" (no response).
declare -A state failures
for host in "${hosts[@]}"; do state[$host]=unknown failures[$host]=0; done

check_hosts() {
  local host status next
  while read -r host status; do
    if [[ $status == 200 ]]; then
      failures[$host]=0 next=ready
    elif ((++failures[$host] < 2)); then
      continue
    elif [[ $status == 000 ]]; then
      next=down
    else
      next=unready
    fi
    [[ ${state[$host]} == "$next" ]] || echo "$host is $next"
    state[$host]=$next
  done < <(
    for host in "${hosts[@]}"; do
      curl -s --noproxy '*' --connect-timeout 1 -m 3 -o /dev/null -w "$host %{http_code}\n" "http://$host:$admin_port/readyz" &
    done
    wait
  )
}

# Prints the hosts whose state matches a regular expression.
hosts_in() {
  local host
  for host in "${hosts[@]}"; do [[ ${state[$host]} =~ ^($1)$ ]] && echo "$host"; done
}

steer_nftables() {
  local targets map='' index host
  # If no host is ready, draining hosts still have calls to finish. If none responds, the check itself may be broken.
  mapfile -t targets < <(hosts_in 'ready|unknown')
  ((${#targets[@]})) || mapfile -t targets < <(hosts_in unready)
  ((${#targets[@]})) || targets=("${hosts[@]}")
  for index in "${!targets[@]}"; do map+="${map:+, }$index : ${targets[index]}"; done

  # The comparison with the live chain also notices that nftables.conf was loaded again.
  if [[ $(nft list chain ip sailring balance) != *"{ $map }"* ]]; then
    nft "flush chain ip sailring balance
      add rule ip sailring balance dnat to numgen inc mod ${#targets[@]} map { $map }" || return
  fi

  # Connection tracking keeps a flow at its host for as long as the client keeps sending.
  for host in "${hosts[@]}"; do
    [[ " ${targets[*]} " == *" $host "* ]] && continue
    conntrack -D -p udp --dst-nat --reply-src "$host" &>/dev/null
    # A draining peer keeps its TCP connections. Clients of a dead host get a reset from another host, and reconnect.
    [[ ${state[$host]} == down ]] && conntrack -D -p tcp --dst-nat --reply-src "$host" &>/dev/null
  done
}

# nginx leaves a host only after a socket error, and a dead host causes none. These rules cause that error.
steer_nginx() {
  local down host rules=''
  mapfile -t down < <(hosts_in down)
  ((${#down[@]} < ${#hosts[@]})) || down=()
  for host in "${down[@]}"; do
    rules+="ip daddr $host udp dport { $udp_ports } reject; ip daddr $host tcp dport { $tcp_ports } reject with tcp reset; "
  done
  nft "table ip sailring_health; delete table ip sailring_health
    table ip sailring_health { chain output { type filter hook output priority filter; $rules }; }"
}

# Without this script, nothing would let nginx reach a host again after the host has recovered.
[[ $mode == nginx ]] && trap 'nft delete table ip sailring_health' EXIT

while true; do
  sleep 1 &
  pause=$!
  check_hosts
  "steer_$mode"
  wait "$pause"
done
