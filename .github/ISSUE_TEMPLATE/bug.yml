name: Bug report
description: Sailring loses, misroutes or rejects something, or does not do what the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        This report is public. Remove passwords, keys, tokens, cookies and telephone numbers from everything that you paste.
        For a vulnerability, follow `SECURITY.md` instead.
  - type: textarea
    id: behaviour
    attributes:
      label: What happened, and what did you expect?
      description: Give the steps that lead to it, and say whether an earlier release behaved differently.
    validations: { required: true }
  - type: textarea
    id: site
    attributes:
      label: Your site
      description: Give the output of `sailring --version` and `node --version`, the operating system, the sprayer, and your servers or module.
    validations: { required: true }
  - type: textarea
    id: status
    attributes:
      label: Output of `sailring status -c peer.yaml`
      description: If no peer starts, paste its error instead.
      render: text
    validations: { required: true }
  - type: textarea
    id: doctor
    attributes:
      label: Output of `sailring doctor -c peer.yaml`
      description: Run it on the host of an affected peer. It also works while that peer is down.
      render: text
  - type: textarea
    id: evidence
    attributes:
      label: Configuration, rules and logs
      description: For a misrouted request, add the output of `sailring trace` or `sailring explain`.
      render: text
