apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../deploy]
namespace: telephony
images:
  - { name: sailring, newName: registry.example.com/sailring, newTag: 0.5.0 }
configMapGenerator:
  # Add peer.yaml to the files to replace the configuration too.
  - { name: sailring, behavior: merge, files: [rules.xml] }
patches:
  - patch: |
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
