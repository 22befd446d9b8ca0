name: Bug report
description: Stile doesn't do what the manual says.
body:
  - type: markdown
    attributes:
      value: Please report a vulnerability [in private](https://github.com/stile-lock/stile/security/advisories/new), and not here.
  - type: textarea
    id: what
    attributes:
      label: What happened?
      description: Say what you did, what you expected, and what happened instead. Include the whole error message.
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: >-
        Give the output of `stiled --version`, and the client's language and version. If you have built the client from source,
        give its commit.
    validations:
      required: true
  - type: dropdown
    id: mode
    attributes:
      label: Mode
      description: This is the nodes' setting `replication`.
      options:
        - async (the default)
        - sync
        - quorum
        - I don't know, or no node is involved
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: Output of stile status
      description: List all nodes in `--admin`. The output has their addresses, so replace those that are private.
      render: text
