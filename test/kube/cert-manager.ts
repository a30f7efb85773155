/**
 * Runs the real cert-manager against one cluster. Its controllers and CRDs come from its Go module.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Clusters } from './clusters.ts'

const MODULE = fileURLToPath(new URL('./cert-manager/', import.meta.url))
const GO = `GOTOOLCHAIN=local go -C ${MODULE}`

/** Installs cert-manager's CRDs and starts it. @returns a function that stops it and removes the CRDs */
export function startCertManager(clusters: Clusters, context: string): () => Promise<void> {
  const program = process.env['HANSE_CERT_MANAGER']
  if (!program) throw new Error('this test needs cert-manager: run it with "npm run test:kube", which builds it')
  const { Dir }: { readonly Dir: string } = JSON.parse(
    clusters.sh(`${GO} mod download -json github.com/cert-manager/cert-manager`),
  )
  const definitions = `--context ${context} --filename ${Dir}/deploy/crds`
  clusters.sh(`kubectl apply --server-side ${definitions} && kubectl wait --for=condition=established ${definitions}`)
  clusters.write('cert-manager.kubeconfig', clusters.sh(`kubectl config view --raw --minify --context ${context}`))
  const child = spawn(program, [join(clusters.folder, 'cert-manager.kubeconfig')], { stdio: 'ignore' })
  const exited = once(child, 'exit')
  return async () => {
    child.kill()
    await exited
    clusters.sh(`kubectl delete ${definitions}`)
  }
}
