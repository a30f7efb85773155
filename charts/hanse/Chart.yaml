apiVersion: v2
name: hanse
description: Runs a Hanse service mesh datacenter in a Kubernetes cluster, standalone or federated through mesh gateways
type: application
# Both versions must equal the version in package.json. appVersion is the tag of the default image.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
