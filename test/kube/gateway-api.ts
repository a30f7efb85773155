/**
 * Installs and removes the Gateway API CRDs, which come from the Gateway API's Go module.
 */
import { fileURLToPath } from 'node:url'
import type { Clusters } from './clusters.ts'

const MODULE = fileURLToPath(new URL('./gateway-api/', import.meta.url))
/** This module pins the newest version. */
const CONFORMANCE = fileURLToPath(new URL('../conformance/', import.meta.url))
const KINDS = ['gatewayclasses', 'gateways', 'httproutes', 'tcproutes', 'tlsroutes', 'referencegrants']

/** Installs the CRDs in a cluster. */
export function installGatewayApi(clusters: Clusters, context: string, { isNewest = false } = {}): void {
  const module = isNewest ? CONFORMANCE : MODULE
  const { Dir: folder }: { readonly Dir: string } = JSON.parse(
    clusters.sh(`GOTOOLCHAIN=local go -C ${module} mod download -json sigs.k8s.io/gateway-api`),
  )
  const files = KINDS.map(
    (kind) => `--filename ${folder}/config/crd/experimental/gateway.networking.k8s.io_${kind}.yaml`,
  )
  clusters.sh(`kubectl --context ${context} apply --server-side ${files.join(' ')}`)
  const names = definitions.map((name) => `crd/${name}`).join(' ')
  clusters.sh(`kubectl --context ${context} wait --for=condition=established ${names} --timeout=60s`)
}

const definitions = KINDS.map((kind) => `${kind}.gateway.networking.k8s.io`)

/** Removes the CRDs and their objects, so that later tests start clean. */
export function removeGatewayApi(clusters: Clusters, context: string): void {
  clusters.sh(`kubectl --context ${context} delete crd ${definitions.join(' ')} --ignore-not-found`)
}
