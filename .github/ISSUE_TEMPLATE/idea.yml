name: Feature request
description: Suggest a feature or an improvement
labels: [idea]
body:
  - type: textarea
    id: need
    attributes:
      label: What do you want to do?
      description: Describe your use case, then the feature that you propose.
    validations:
      required: true
  - type: textarea
    id: now
    attributes:
      label: What workaround do you use today?
