# Gives each peer its node's address and ports, so that callers can send audio to a module. See docs/deploy/kubernetes.md.
# The downward API then sets POD_IP to the node's address, which the peer writes into its SDP.
# No NetworkPolicy applies to such a pod, so the nodes' firewall must protect the ports 7946 to 7948.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: sailring }
spec:
  template:
    spec:
      hostNetwork: true
      # The peers find each other through the cluster's DNS, and not through that of the node.
      dnsPolicy: ClusterFirstWithHostNet
