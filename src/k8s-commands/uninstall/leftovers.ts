/**
 * Removes or lists what Hanse has created outside a Helm release, other than its data. None of it needs the release's
 * settings, which are gone after `helm uninstall` or a removal by Argo CD or Flux.
 */
import { errorMessageOf } from '#base'
import type { ControllerSettings, KubeObject, Service } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, listObjects } from '../cluster/mesh-pods.ts'
import { isSameRelease } from '../cluster/releases.ts'
import { additionalDnsDomains, listForwardedDomains, removeDomainForwarding } from '../dns/cluster-dns.ts'
import { RUN_LABEL } from '../verify/test-run.ts'
import { removeOrphanedImports } from './uninstall-imports.ts'

/** A release whose controller has stopped. */
export interface RemovedRelease {
  readonly release: string
  /** The prefix of its objects' names, if known. */
  readonly name: string | undefined
  /** Whether its settings were found, with which its own forwarding and ServiceImports have been removed. */
  readonly hasSettings: boolean
  /** The other releases in the cluster. */
  readonly others: readonly ControllerSettings[]
}

interface GatewayDeployment extends KubeObject {
  readonly metadata: KubeObject['metadata'] & {
    readonly ownerReferences?: readonly { readonly kind: string; readonly name: string }[]
  }
}

/**
 * Prints what it removes, and what remains. A step that fails does not stop the others.
 *
 * @returns whether nothing is known or suspected to remain
 */
export async function removeLeftovers(
  removed: RemovedRelease,
  tools: ClusterTools,
  print: (line: string) => void,
): Promise<boolean> {
  const remaining: string[] = []
  const attempt = (what: string, step: () => Promise<unknown>) =>
    step().catch((error: unknown) => {
      tools.signal.throwIfAborted()
      remaining.push(`possibly ${what}: ${errorMessageOf(error)}`)
    })
  const { release, name, hasSettings, others } = removed
  await attempt('DNS forwarding', async () => remaining.push(...(await removeStaleForwarding(others, tools, print))))
  if (!hasSettings)
    await attempt('ServiceImports', async () => {
      const unknown = await findUnknownController(removed, tools)
      if (unknown) remaining.push(`any ServiceImports: they may belong to ${unknown}, whose settings are missing`)
      else for (const line of await removeOrphanedImports(others, tools)) print(line)
    })
  if (name !== undefined && !others.some((other) => other.name === name && other.namespace === tools.namespace))
    await attempt("the controller's Lease", () =>
      tools.kubectl(['delete', 'lease', `${name}-controller`, '--ignore-not-found']),
    )
  await attempt('API gateways', async () => remaining.push(...(await listGateways(release, tools))))
  await attempt('Jobs', async () => {
    const selector = `app=consul,component=cleanup,release=${release}`
    for (const { metadata } of await listObjects<KubeObject>(tools, 'jobs', '--selector', selector))
      remaining.push(`job/${metadata.name}: the chart's cleanup Job; read its log before you delete it`)
  })
  await attempt('namespaces of "hanse k8s verify"', async () => {
    for (const { metadata } of await listObjects<KubeObject>(tools, 'namespaces', '--selector', RUN_LABEL))
      if (!metadata.deletionTimestamp) remaining.push(`namespace/${metadata.name}: created by "hanse k8s verify"`)
  })
  if (remaining.length > 0) print(`Not removed:\n  ${remaining.join('\n  ')}`)
  return remaining.length === 0
}

/** A release that has lost its settings is not among the others, but its controller still maintains ServiceImports. */
async function findUnknownController({ release, others }: RemovedRelease, tools: ClusterTools) {
  const known = [{ release, namespace: tools.namespace }, ...others]
  const scope = [...ALL_NAMESPACES_ARGS, '--selector', 'app=consul,component=controller']
  for (const { metadata } of await listObjects<KubeObject>(tools, 'deployments', ...scope)) {
    const owner = { release: metadata.labels?.['release'] ?? '', namespace: metadata.namespace ?? '' }
    if (!known.some((each) => isSameRelease(each, owner))) return `the controller ${owner.namespace}/${metadata.name}`
  }
  return undefined
}

/**
 * Removes the forwarding to Services that no longer exist, unless another release serves the domain.
 *
 * @returns the forwarding that remains
 */
async function removeStaleForwarding(
  others: readonly ControllerSettings[],
  tools: ClusterTools,
  print: (line: string) => void,
): Promise<readonly string[]> {
  const forwarded = await listForwardedDomains(tools)
  if (forwarded.size === 0) return []
  // A release that has lost its settings is not among the others, but still answers queries.
  const services = await listObjects<Service>(tools, 'services', ...ALL_NAMESPACES_ARGS, '--selector', 'app=consul')
  const remaining: string[] = []
  for (const [domain, upstreams] of forwarded) {
    if (services.some(({ spec }) => upstreams.includes(spec?.clusterIP ?? ''))) continue
    const heir = others.find((other) => [other.domain, ...additionalDnsDomains(other)].includes(domain))
    if (heir === undefined) {
      if (await removeDomainForwarding(domain, tools)) print(`Cluster DNS no longer forwards "${domain}"`)
    } else if (upstreams.length > 0) {
      const command = `hanse k8s dns -namespace ${heir.namespace} -release ${heir.release}`
      remaining.push(`the forwarding of "${domain}" to a deleted Service: another release serves it, so run ${command}`)
    }
  }
  return remaining
}

/** The objects of a gateway that runs in its Gateway's namespace belong to the Gateway, which is the user's. */
async function listGateways(release: string, tools: ClusterTools): Promise<readonly string[]> {
  const scope = [...ALL_NAMESPACES_ARGS, '--selector', `component=api-gateway,release=${release}`]
  const deployments = await listObjects<GatewayDeployment>(tools, 'deployments', ...scope)
  // A release in another namespace may have the same name, so compare the servers that the pods connect to.
  const own = deployments.filter((each) => JSON.stringify(each).includes(`-server.${tools.namespace}.svc`))
  return own.flatMap(({ metadata: { namespace, ownerReferences = [] } }) =>
    ownerReferences
      .filter(({ kind }) => kind === 'Gateway')
      .map(({ name }) => `the pods and Service of Gateway ${namespace}/${name}: delete the Gateway to remove them`),
  )
}
