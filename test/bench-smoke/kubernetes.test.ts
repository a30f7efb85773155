/**
 * Smoke tests of the Kubernetes benchmarks without clusters. They need kube-apiserver, etcd, kubectl and helm in PATH.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('pods')
smokeTest('catalog-sync')
smokeTest('k8s-commands')
