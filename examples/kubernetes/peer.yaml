# The configuration in deploy/kubernetes.yaml, with the pod's own servers instead of the demo, and a token for Prometheus.
name: { env: POD_NAME }
gossip:
  listen: { address: { env: POD_IP } }
  keys: [{ env: GOSSIP_KEY }]
  discovery:
    # The pod's search domains complete this name with its namespace and the cluster's domain.
    dns: [{ name: sailring-peers, type: address, port: 7946 }]
# Links are unencrypted. The NetworkPolicy restricts them to the peers.
link: { listen: { address: { env: POD_IP } }, insecure: true }
stamps: { keys: [{ id: k1, secret: { env: STAMP_KEY } }] }
sip:
  publicAddress: { env: SAILRING_PUBLIC_ADDRESS }
  # Clients outside the cluster cannot send responses to a pod's address.
  useIpLoadBalancerAddressInViaHeaders: true
  listeners:
    - { transport: udp, address: { env: POD_IP } }
    - { transport: tcp, address: { env: POD_IP } }
http: { listeners: [{ address: { env: POD_IP } }] }
rules: { file: rules.xml }
application:
  kind: upstream
  sip: { host: 127.0.0.1, port: 5062 }
  http: { host: 127.0.0.1, port: 8081 }
dataDir: /data
admin:
  # Probes use the pod's address; kubectl exec and port-forward use loopback. For IPv6 pods, write "::".
  listen: { address: 0.0.0.0 }
  token: { env: SAILRING_ADMIN_TOKEN }
  # Prometheus scrapes /metrics with this token, which cannot change anything.
  readToken: { env: READ_TOKEN }
