/**
 * Sets up the federation of the GitOps guide with its own commands: `helm template`, `kubectl apply` and the copy of one
 * Secret. The namespace `hello` then has the Deployment `client` in dc1, and `server` in dc2.
 */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { Page } from '../support/pages.ts'
import type { Clusters } from './clusters.ts'
import { merged } from './installation.ts'

const page = new Page('docs/guides/gitops.md')
const SMALL = { server: { replicas: 1 }, meshGateway: { replicas: 1 } }
const example = (name: string) => readFileSync(new URL(`../../examples/${name}.yaml`, import.meta.url), 'utf8')

const APPLY_CHART = `set -eo pipefail; ${page.command('apply')}`
export const APPLY_MESH = `set -e
  ${page.command('apply-defaults')}
  kubectl apply --context dc2 --filename hello-server.yaml
  kubectl apply --context dc1 --filename hello-client.yaml`

/** Calls `server` in dc2 from `client` in dc1. It prints "hello from server-…". */
export const CALL =
  'kubectl exec deployment/client --context dc1 --namespace hello --container client -- timeout 10 wget -qO- http://server'

/** Applies all manifests of both clusters again. */
export async function applyEverything(clusters: Clusters): Promise<void> {
  await clusters.shAsync(APPLY_CHART)
  await clusters.shAsync(APPLY_MESH)
}

/** Returns when the client's calls succeed. @param values - further Helm values for both clusters */
export async function declareFederation(
  clusters: Clusters,
  values: Readonly<Record<string, unknown>> = {},
): Promise<void> {
  await page.run('values', clusters)
  clusters.write('federation.yaml', merged(merged(parse(page.text('federation.yaml')), SMALL), values))
  clusters.write('dc1.yaml', page.text('dc1.yaml'))
  clusters.write('dc2.yaml', page.text('dc2.yaml'))
  clusters.write('proxydefaults.yaml', page.text('proxydefaults.yaml'))
  for (const name of ['hello-server', 'hello-client']) clusters.write(`${name}.yaml`, example(name))
  await clusters.shAsync(APPLY_CHART)
  await clusters.until('dc1 invites dc2', 'kubectl get secret consul-invitation-dc2 --context dc1 --namespace consul')
  await page.run('copy-invitation', clusters)
  for (const name of clusters.names)
    await clusters.shAsync(`kubectl rollout status deployment --context ${name} --namespace consul --timeout 480s`)
  await page.until('status', clusters)
  await clusters.until('the resources are accepted', APPLY_MESH)
  await clusters.until('the call succeeds', CALL, (output) => output.startsWith('hello from server-'))
}

/** Removes both releases, which the next file would not find, because Helm does not know them. */
export async function removeFederation(clusters: Clusters): Promise<void> {
  const remove = (name: string) =>
    clusters.shAsync(`set -e
      kubectl delete pods,deployments --all --grace-period 1 --context ${name} --namespace hello
      hanse k8s uninstall -context ${name} -delete-data
      helm template consul "$(hanse k8s chart)" --namespace consul --kube-version 1.30 --values values.yaml --values federation.yaml --values ${name}.yaml |
        kubectl delete --context ${name} --ignore-not-found --filename -`)
  await Promise.all(clusters.names.map(remove))
}
