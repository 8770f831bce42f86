# Three peers with the demo application, for any namespace. See docs/deploy/kubernetes.md.
# This file is the Kustomize base (kustomization.yaml), and examples/kubernetes is an overlay for it.
# The pods need a Secret named sailring with the keys gossip, stamp and admin.
apiVersion: v1
kind: ConfigMap
metadata: { name: sailring }
data:
  peer.yaml: |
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
    # A module receives audio at POD_IP. examples/kubernetes has two ways to let callers reach it.
    application: { kind: embedded, module: demo }
    dataDir: /data
    admin:
      # Probes use the pod's address; kubectl exec and port-forward use loopback. For IPv6 pods, write "::".
      listen: { address: 0.0.0.0 }
      token: { env: SAILRING_ADMIN_TOKEN }
  rules.xml: |
    <?xml version="1.0" encoding="UTF-8"?>
    <!-- All requests for one conference reach the same instance. Callers name the conference in a SIP
         header or by the number that they dial, and web visitors name it in a query parameter. -->
    <user-centric-rules>
      <sip-rules>
        <header name="ConferenceName" return="request.ConferenceName"><exist/></header>
        <request-uri><match>^sips?:([0-9]+)@</match></request-uri>
      </sip-rules>
      <http-rules>
        <request-uri parameter="ConferenceName" return="parameter.ConferenceName"><exist/></request-uri>
      </http-rules>
    </user-centric-rules>
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: sailring }
spec:
  serviceName: sailring-peers
  replicas: 3
  # The peers can start in any order.
  podManagementPolicy: Parallel
  # A rollout lets each new pod receive its replicas before it stops the next pod.
  minReadySeconds: 10
  selector: { matchLabels: { app: sailring } }
  template:
    metadata: { labels: { app: sailring } }
    spec:
      # A peer drains before it stops. Keep this above drainTimeoutMs (600 s) plus the preStop hook.
      terminationGracePeriodSeconds: 630
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      # A session and its replica survive the loss of a node only if their pods run on different nodes.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: sailring } }
      containers:
        - name: peer
          image: sailring
          args: [start, -c, /etc/sailring/peer.yaml]
          env:
            # Set this to the address at which clients reach the Service sailring.
            - { name: SAILRING_PUBLIC_ADDRESS, value: 'sip.example.com:5060' }
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: GOSSIP_KEY, valueFrom: { secretKeyRef: { name: sailring, key: gossip } } }
            - { name: STAMP_KEY, valueFrom: { secretKeyRef: { name: sailring, key: stamp } } }
            - {
                name: SAILRING_ADMIN_TOKEN,
                valueFrom: { secretKeyRef: { name: sailring, key: admin } },
              }
            # The PostgreSQL URL for application.store, which only your own module needs.
            - name: STORE_URL
              valueFrom: { secretKeyRef: { name: sailring, key: store, optional: true } }
          ports:
            - { name: sip-udp, containerPort: 5060, protocol: UDP }
            - { name: sip-tcp, containerPort: 5060 }
            - { name: http, containerPort: 8080 }
            - { name: admin, containerPort: 7948 }
          # A draining peer is not ready but still serves calls, so liveness must not use /readyz.
          startupProbe:
            { httpGet: { path: /livez, port: admin }, periodSeconds: 1, failureThreshold: 60 }
          livenessProbe: { httpGet: { path: /livez, port: admin }, timeoutSeconds: 5 }
          # One slow response must not fail readiness, because kube-proxy then drops the pod's UDP flows.
          readinessProbe:
            {
              httpGet: { path: /readyz, port: admin },
              periodSeconds: 2,
              timeoutSeconds: 2,
              failureThreshold: 2,
            }
          # A stopping peer refuses new SIP connections, so the Service must remove the pod before SIGTERM.
          lifecycle: { preStop: { exec: { command: [sleep, '5'] } } }
          # There is no CPU limit, because throttling delays calls and gossip.
          resources: { requests: { cpu: 250m, memory: 256Mi }, limits: { memory: 1Gi } }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/sailring }
            - { name: data, mountPath: /data }
            - { name: scratch, mountPath: /tmp }
      volumes:
        - { name: configuration, configMap: { name: sailring } }
        - { name: scratch, emptyDir: { medium: Memory } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 64Mi } }
---
# Headless Service for peer discovery. It includes pods that are not ready yet.
apiVersion: v1
kind: Service
metadata: { name: sailring-peers }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: sailring }
  ports: [{ name: gossip, port: 7946 }]
---
# The sprayer. Any peer can receive any packet.
apiVersion: v1
kind: Service
metadata: { name: sailring }
spec:
  type: LoadBalancer
  # Preserves client addresses, which NAT traversal needs.
  externalTrafficPolicy: Local
  selector: { app: sailring }
  ports:
    - { name: sip-udp, port: 5060, protocol: UDP }
    - { name: sip-tcp, port: 5060 }
    - { name: http, port: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: sailring }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: sailring } }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: sailring }
spec:
  podSelector: { matchLabels: { app: sailring } }
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: 5060, protocol: UDP }
        - { port: 5060 }
        - { port: 8080 }
    - from: [{ podSelector: { matchLabels: { app: sailring } } }]
      ports:
        - { port: 7946, protocol: UDP }
        - { port: 7946 }
        - { port: 7947 }
    # Of all pods, only Prometheus reaches the admin server. Set its namespace and label here.
    # A NetworkPolicy does not block the kubelet's probes or kubectl port-forward.
    - from:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
          podSelector: { matchLabels: { app.kubernetes.io/name: prometheus } }
      ports: [{ port: 7948 }]
