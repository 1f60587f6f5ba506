name: Bug report
description: Report a lost message, a wrong count, a crash, or behavior that differs from the documentation
labels: [bug]
body:
  - type: textarea
    id: seen
    attributes:
      label: What happened, and what did you expect?
      description: Include the shortest command, request or script that reproduces the problem.
    validations:
      required: true
  - type: textarea
    id: where
    attributes:
      label: Environment
      description: The output of `lumesh --version` and `node --version`, your operating system, and the number of nodes.
    validations:
      required: true
  - type: textarea
    id: configuration
    attributes:
      label: Configuration
      description: The output of `lumesh config print`, which omits secrets.
      render: text
  - type: textarea
    id: log
    attributes:
      label: Node logs from around the time of the problem
      render: text
