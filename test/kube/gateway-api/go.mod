// The definitions of the Kubernetes Gateway API, which test/kube/gateway-api.test.ts installs in a cluster.
module hanse/test/gateway-api

go 1.27.0

require sigs.k8s.io/gateway-api v1.3.0
