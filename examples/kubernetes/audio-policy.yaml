# Admits the audio of a module, for callers or media engines that can reach the addresses of pods.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: sailring-audio }
spec:
  podSelector: { matchLabels: { app: sailring } }
  policyTypes: [Ingress]
  ingress:
    # This is the default of application.audio.ports.
    - ports: [{ port: 22000, endPort: 25999, protocol: UDP }]
