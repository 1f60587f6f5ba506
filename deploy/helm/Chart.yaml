apiVersion: v2
name: lumesh
description: A mesh of nodes that hold long-lived connections, and deliver what is published on any of them
type: application
# Both are the version of package.json; test/deploy keeps them equal.
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.20.0-0"
