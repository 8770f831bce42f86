# The Kustomize base for Kubernetes. examples/kubernetes is an overlay for it. See docs/deploy/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kubernetes.yaml]
