apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../deploy
  # For a module with audio, uncomment either this line or that of host-network.yaml.
  # - audio-policy.yaml
namespace: telephony
images:
  - { name: sailring, newName: registry.example.com/sailring, newTag: 1.1.0 }
configMapGenerator:
  - { name: sailring, behavior: merge, files: [peer.yaml, rules.xml, kamailio.cfg, nginx.conf] }
patches:
  - path: pod.yaml
  # - path: host-network.yaml
