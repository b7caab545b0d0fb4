name: Bug
description: Something does not do what the documentation says
body:
  - type: markdown
    attributes:
      value: Report a vulnerability as `SECURITY.md` says, not here.
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `consul-vip version`, and the versions of Consul and of the kernel (`uname -r`)
    validations:
      required: true
  - type: textarea
    id: configuration
    attributes:
      label: Configuration
      description: Without tokens
      render: hcl
  - type: textarea
    id: log
    attributes:
      label: Log
      description: The lines of all nodes around that time, and the output of `consul-vip status -json`
      render: text
