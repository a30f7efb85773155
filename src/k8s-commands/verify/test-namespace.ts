/**
 * Creates and deletes the temporary namespace of `hanse k8s verify`. It deletes only by the label of a run, so never
 * an object that somebody else created.
 */

import { errorMessageOf, qualifiedName } from '#base'
import { CATALOG_SERVICES_RESOURCE } from '#client'
import { CONSUL_API_GROUP, type KubeObject, kubernetesError, type Secret } from '#kubernetes'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'
import { formatKubectlCommand } from '../cluster/waiting-pods.ts'
import { RUN_LABEL, type TestCluster, type TestRun } from './test-run.ts'

const EXPIRY_ANNOTATION = 'hanse/verify-expires'
const DELETE_TIMEOUT_SECONDS = 20

const kindsOf = (...plurals: string[]) => plurals.map((plural) => `${plural}.${CONSUL_API_GROUP}`).join()
const ROUTING_KINDS = kindsOf('servicesplitters', 'serviceresolvers')
/** The kinds of the test's custom resources, for kubectl. */
export const RESOURCE_KINDS = `${ROUTING_KINDS},${kindsOf('servicedefaults', 'serviceintentions')}`

/** Creates or updates objects in the run's namespace. */
export async function applyObjects(
  objects: readonly KubeObject[],
  { tools }: TestCluster,
  { namespace, labels }: TestRun,
): Promise<void> {
  const items = objects.map((object) => ({ ...object, metadata: { ...object.metadata, labels } }))
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  await tools.kubectl(['apply', '--server-side', '--validate=false', '--namespace', namespace, '--filename', '-'], {
    input,
  })
}

/** Deletes the namespaces of runs that were killed. Those of concurrent runs have not expired. */
async function deleteExpiredNamespaces({ tools }: TestCluster, { clock, print, namespace }: TestRun): Promise<void> {
  for (const { metadata } of await listObjects<KubeObject>(tools, 'namespaces', '--selector', RUN_LABEL)) {
    const isExpired = Date.parse(metadata.annotations?.[EXPIRY_ANNOTATION] ?? '') < clock.wallMs()
    if (!isExpired || metadata.deletionTimestamp) continue
    print(`Deleting the namespace ${metadata.name}, which an earlier run left in ${tools.name}`)
    await tools.kubectl([
      'delete',
      'namespace',
      metadata.name,
      `--wait=${metadata.name === namespace}`,
      '--ignore-not-found',
    ])
  }
}

/**
 * Config entries and identities are global, so a namespace with the run's name in any cluster would get the test's
 * intentions and routing.
 * @throws VERIFY_UNSUPPORTED
 */
export async function assertNamespaceIsFree(cluster: TestCluster, run: TestRun): Promise<void> {
  await deleteExpiredNamespaces(cluster, run)
  const found = await cluster.tools.get<KubeObject>(['namespace', run.namespace])
  if (found === undefined) return
  const fix = found.metadata.labels?.[RUN_LABEL]
    ? 'delete it if its run has ended'
    : 'choose a name that no cluster uses'
  throw kubernetesError('VERIFY_UNSUPPORTED', {
    reason: `the namespace ${run.namespace} already exists in ${cluster.site.name}: ${fix}`,
  })
}

/**
 * Looks for the namespace in the clusters that share the servers but are not in the run.
 * @throws VERIFY_UNSUPPORTED
 */
export async function assertNamespaceHasNoServices(
  { settings, tools }: TestCluster,
  { namespace }: TestRun,
): Promise<void> {
  // If the servers do not respond, the checks report that with its cause.
  const services = await withClusterConnection(tools, { release: settings }, ({ client }) =>
    client.get(CATALOG_SERVICES_RESOURCE).catch(() => ({})),
  )
  const prefix = qualifiedName(namespace, '')
  if (!Object.keys(services).some((name) => name.startsWith(prefix))) return
  throw kubernetesError('VERIFY_UNSUPPORTED', {
    reason: `the namespace ${namespace} already has services in ${settings.datacenter}: wait for the run in another cluster to end, or choose a name that no cluster uses`,
  })
}

/** Creates the namespace, with the Secrets that pull the release's images. @throws if it exists */
export async function createNamespace(cluster: TestCluster, run: TestRun): Promise<void> {
  const { tools, settings } = cluster
  const metadata = {
    name: run.namespace,
    labels: run.labels,
    annotations: { [EXPIRY_ANNOTATION]: new Date(run.clock.wallMs() + run.lifetimeMs).toISOString() },
  }
  const create = (object: object) =>
    tools.kubectl(['create', '--validate=false', '--namespace', run.namespace, '--filename', '-'], {
      input: JSON.stringify({ apiVersion: 'v1', ...object }),
    })
  await create({ kind: 'Namespace', metadata })
  for (const name of settings.injection.imagePullSecrets ?? []) {
    try {
      const secret = await tools.get<Secret>(['secret', name])
      if (secret) await create({ kind: 'Secret', metadata: { name }, type: secret.type, data: secret.data })
    } catch {
      // The cluster may copy the Secret itself. Otherwise the pods report that they cannot pull the image.
    }
  }
}

/** Deletes the run's namespace if it exists, also after an interruption. Reports a warning instead of throwing. */
export async function deleteNamespace({ tools: interruptible, site }: TestCluster, run: TestRun): Promise<void> {
  const { context } = interruptible
  const tools = new ClusterTools({ context, namespace: run.namespace, signal: new AbortController().signal })
  const ofRun = ['--selector', `${RUN_LABEL}=${run.id}`]
  const remove = (...args: string[]) =>
    tools.kubectl(['delete', ...args, ...ofRun], { timeoutMs: (DELETE_TIMEOUT_SECONDS + 5) * 1_000 })
  let isTerminating = false
  try {
    await remove('namespaces', '--wait=false')
    isTerminating = true
    // Kubernetes would do this too, but in several rounds that are seconds apart. The servers keep a protocol that routing needs.
    await remove(ROUTING_KINDS, '--timeout=4s').catch(() => {})
    await remove(`${RESOURCE_KINDS},pods`, '--grace-period=1', '--wait=false').catch(() => {})
    await remove('namespaces', '--ignore-not-found', `--timeout=${DELETE_TIMEOUT_SECONDS}s`)
  } catch (error) {
    const outcome = isTerminating
      ? {
          text: `Kubernetes is still deleting the namespace ${run.namespace}`,
          hint: 'its custom resources stay until the controller has reached the primary datacenter',
        }
      : {
          text: `failed to delete the namespace ${run.namespace}: ${errorMessageOf(error)}`,
          hint: `run ${formatKubectlCommand(tools, 'delete', 'namespaces', ...ofRun)}`,
        }
    run.report({ level: 'warning', what: 'cleanup', from: site.name, ...outcome })
  }
}
