# Adds Kamailio and nginx to each peer's pod. Replace them with your servers, and set their ports in peer.yaml.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: sailring }
spec:
  template:
    spec:
      containers:
        - name: peer
          env:
            # Clients reach the Service sailring at this address.
            - { name: SAILRING_PUBLIC_ADDRESS, value: 'sip.example.org:5060' }
            - { name: READ_TOKEN, valueFrom: { secretKeyRef: { name: sailring, key: read } } }
      # With restartPolicy: Always, a server starts before the peer and stops only after the peer has drained.
      # An ordinary container would stop at once and end its calls. This needs Kubernetes 1.29 or newer.
      initContainers:
        - name: kamailio
          image: ghcr.io/kamailio/kamailio:6.1.3-bookworm
          command: [kamailio, -DD, -E, -Y, /tmp, -f, /etc/sailring/kamailio.cfg]
          restartPolicy: Always
          resources: { requests: { cpu: 100m, memory: 128Mi }, limits: { memory: 256Mi } }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/sailring }
            - { name: scratch, mountPath: /tmp }
        - name: nginx
          image: nginx:1.28
          command: [nginx, -e, stderr, -c, /etc/sailring/nginx.conf]
          restartPolicy: Always
          resources: { requests: { cpu: 100m, memory: 32Mi }, limits: { memory: 128Mi } }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: configuration, mountPath: /etc/sailring }
            - { name: scratch, mountPath: /tmp }
