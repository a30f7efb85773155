/**
 * Federates two clusters in one go: what docs/kubernetes.md does step by step.
 *
 * Each step looks first whether it is done, so that a run that broke off goes on where it was. The federation secret goes
 * from one cluster to the other through memory only.
 */
import { Backoff, type Clock, HanseError, messageOf, type Random, sleep } from '#base'
import { parseFederationSecret, renderFederationSecret } from '#federation'
import { secretNames } from '../api/object-names.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { forwardNames } from './cluster-dns.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { hasOwnKeys, primaryValues, secondaryValues } from './federation-values.ts'
import { clusterFindings, renderedChart, valuesOf } from './preflight.ts'
import { installedReleases, type Values, valuesOfRelease } from './releases.ts'

const STEP_SECONDS = 300
const LOOK = { minMs: 250, maxMs: 2_000 }

/** One of the two clusters that become a federation. */
export interface Side {
  readonly tools: ClusterTools
  readonly datacenter: string
  /** Files with further values, which win over those of the release and those made here. */
  readonly valuesFiles: readonly string[]
  /** Single values, as helm's --set takes them. */
  readonly set: readonly string[]
}

/** The clusters, and the chart that is installed in both. */
export interface FederateOptions {
  readonly primary: Side
  readonly secondary: Side
  readonly release: string
  readonly chart: string
}

export interface FederateDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  /** Tells each step, and why it is made. */
  readonly print: (line: string) => void
}

/**
 * Installs the primary and the secondary, or upgrades them with the values that they have, and passes the federation secret on.
 *
 * @throws CLUSTERS_UNFIT, TOOL_FAILED, TOOL_MISSING, CHART_UNKNOWN, STEP_TIMEOUT; SECRET_*
 */
export async function federate(options: FederateOptions, dependencies: FederateDependencies): Promise<void> {
  const { primary, secondary } = options
  const { print } = dependencies
  const until = (what: string, look: () => Promise<void>) => waitFor(what, look, dependencies)

  print('Both clusters are looked at before anything is installed')
  const apiUrl = await refuseUnfit(options)
  print(`1. "${primary.datacenter}" in ${primary.tools.name}: the primary, which has the certificate authority`)
  const ofPrimary = primaryValues(await valuesOfRelease(options.release, primary.tools), primary.datacenter)
  const primarySettings = await install(primary, options, ofPrimary, dependencies)
  const secretName = secretNames(primarySettings).federation
  print(
    '2. Its federation secret: all that the other cluster needs, there as soon as its mesh gateways have an address',
  )
  const read = () => primary.tools.kubectl(['get', 'secret', secretName, '--output', 'yaml'])
  await until('the federation secret', async () => void (await read()))
  print('3. Calls between datacenters go through the mesh gateways: ProxyDefaults "global"')
  await until('ProxyDefaults to be taken', () => applyProxyDefaults(primary.tools))

  print(`4. The secret to ${secondary.tools.name}`)
  const { namespace } = secondary.tools
  await makeNamespace(secondary.tools)
  const secret = parseFederationSecret(await read(), `Secret ${secretName}`)
  const manifest = renderFederationSecret(secret, secretName, namespace)
  await secondary.tools.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input: manifest })
  // Read anew, since minutes may have passed; and before install(), which may delete the only record of them.
  const present = await valuesOfRelease(options.release, secondary.tools)
  print(`5. "${secondary.datacenter}" in ${secondary.tools.name}; the primary asks ${apiUrl} who logs in there`)
  if (hasOwnKeys(present))
    print('   From now on it has the authority and the gossip key of the primary, as all datacenters do')
  const values = secondaryValues(present, { datacenter: secondary.datacenter, secret, secretName, apiUrl })
  const secondarySettings = await install(secondary, options, values, dependencies)

  print('6. Each datacenter reads the services of the other')
  await until(`"${primary.datacenter}" to read "${secondary.datacenter}"`, () =>
    reads(primary.tools, primarySettings, secondary.datacenter),
  )
  await until(`"${secondary.datacenter}" to read "${primary.datacenter}"`, () =>
    reads(secondary.tools, secondarySettings, primary.datacenter),
  )
  print('7. The DNS of both clusters asks their datacenter for its names, such as api.virtual.dc2.consul')
  for (const { tools } of [primary, secondary]) {
    // Calls by other ways work without it.
    await forwardNames(options.release, tools).catch((error: unknown) => print(`   ${tools.name}: ${messageOf(error)}`))
  }
  print(`Federated: ${primary.datacenter} and ${secondary.datacenter}`)
}

/**
 * Finds what would end this halfway: values that the chart refuses, two datacenters of one name, objects of another release.
 *
 * @returns the URL of the secondary's API, which the primary asks who logs in there
 * @throws CLUSTERS_UNFIT with all of it
 */
async function refuseUnfit({ primary, secondary, release, chart }: FederateOptions): Promise<string> {
  const problems: string[] = []
  const look = async (
    side: Side,
    valuesOver: (present: Values | undefined) => Values,
  ): Promise<ControllerSettings | undefined> => {
    let values: Values
    try {
      values = valuesOver(await valuesOfRelease(release, side.tools))
    } catch (error) {
      side.tools.signal.throwIfAborted()
      const hint = error instanceof HanseError && error.hint ? `\n  hint: ${error.hint}` : ''
      problems.push(`${side.tools.name}: values of release "${release}": ${messageOf(error)}${hint}`)
      return undefined
    }
    const options = { release, chart, valuesFiles: side.valuesFiles, values, set: side.set }
    const rendered = await renderedChart(options, side.tools)
    const found = 'level' in rendered ? [rendered] : await clusterFindings(options, rendered, side.tools)
    for (const { level, what, text, hint } of found) {
      if (level !== 'problem') continue
      problems.push(`${side.tools.name}: ${what}: ${text}${hint === undefined ? '' : `\n  hint: ${hint}`}`)
    }
    return 'level' in rendered ? undefined : rendered.settings
  }
  const url = ['config', 'view', '--minify', '--output', 'jsonpath={.clusters[0].cluster.server}']
  const apiUrl = (await secondary.tools.kubectl(url)).trim()
  const settings = await look(primary, (present) => primaryValues(present, primary.datacenter))
  if (settings !== undefined) {
    const { datacenter, acls } = settings
    const names = secretNames(settings)
    // The secret does not exist yet: what counts here is which values it will have.
    const secret = {
      caCert: '',
      caKey: '',
      serverConfig: { primaryDatacenter: datacenter, primaryGateways: [] },
      ...(acls.manage ? { replicationToken: '' } : {}),
      ...(names.gossipKey.secretName === '' ? {} : { gossipEncryptionKey: '' }),
    }
    const joining = { datacenter: secondary.datacenter, secret, secretName: names.federation, apiUrl }
    const other = await look(secondary, (present) => secondaryValues(present, joining))
    if (other && names.gossipKey.secretName === '' && secretNames(other).gossipKey.secretName !== '') {
      const hint =
        'give the primary a gossip key first, or take global.gossipEncryption out of the values of the secondary'
      problems.push(`${secondary.tools.name}: gossip: it is encrypted here, and not in the primary\n  hint: ${hint}`)
    }
  }
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  return apiUrl
}

/** What helm says while another one works on the release: that may have outlived a run of this command that was killed. */
const IS_BUSY = /another operation .* is in progress|release: already exists/
/** How long the other helm may go on. Helm waits for no pod here, and is done in seconds. */
const BUSY_SECONDS = 30

/** Installs or upgrades a release. @returns its settings, in which further values may have named it otherwise */
async function install(
  { tools, valuesFiles, set }: Side,
  { release, chart }: FederateOptions,
  values: Values,
  { clock, signal, print }: FederateDependencies,
): Promise<ControllerSettings> {
  const given = valuesOf({ valuesFiles, values, set })
  const args = ['upgrade', '--install', release, chart, '--create-namespace', ...given.args]
  const run = () => tools.helm(args, { input: given.input })
  try {
    await run()
  } catch (error) {
    if (signal.aborted || !IS_BUSY.test(messageOf(error))) throw error
    print(`   Another helm is at release "${release}", or was killed: it gets ${BUSY_SECONDS} s`)
    // The Secret in which helm notes a running operation. A killed helm leaves it behind, and every later one refuses to begin.
    const record = ['secret', '--selector', `owner=helm,name=${release},status in (${PENDING})`]
    const deadlineMs = clock.nowMs() + BUSY_SECONDS * 1_000
    while (clock.nowMs() < deadlineMs && (await tools.kubectl(['get', ...record, '--output', 'name'])) !== '') {
      await sleep(clock, LOOK.maxMs, signal)
    }
    await tools.kubectl(['delete', ...record])
    await run()
  }
  const settings = (await installedReleases(tools, 'here')).find((each) => each.release === release)
  if (settings === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  return settings
}

const PENDING = 'pending-install,pending-upgrade,pending-rollback'

async function makeNamespace(tools: ClusterTools): Promise<void> {
  const manifest = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: tools.namespace } }
  if ((await tools.get(['namespace', tools.namespace])) !== undefined) return
  await tools.kubectl(['create', '--filename', '-'], { input: JSON.stringify(manifest) })
}

async function applyProxyDefaults(tools: ClusterTools): Promise<void> {
  const there = await tools.get(['proxydefaults', 'global'])
  if (there !== undefined) return
  const manifest = {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ProxyDefaults',
    metadata: { name: 'global' },
    spec: { meshGateway: { mode: 'local' } },
  }
  await tools.kubectl(['create', '--filename', '-'], { input: JSON.stringify(manifest) })
}

async function reads(tools: ClusterTools, { name }: ControllerSettings, datacenter: string): Promise<void> {
  const exec = ['exec', `statefulset/${name}-server`, '--', 'consul', 'catalog', 'services', '-datacenter', datacenter]
  const services = await tools.kubectl(exec, { timeoutMs: 20_000 })
  if (!/^consul$/m.test(services)) throw new Error('it shows no services yet')
}

async function waitFor(what: string, look: () => Promise<void>, dependencies: FederateDependencies): Promise<void> {
  const { clock, signal } = dependencies
  const backoff = new Backoff(LOOK, dependencies)
  const deadlineMs = clock.nowMs() + STEP_SECONDS * 1_000
  for (;;) {
    try {
      return await look()
    } catch (error) {
      signal.throwIfAborted()
      if (clock.nowMs() > deadlineMs) {
        throw kubernetesError('STEP_TIMEOUT', { what, seconds: STEP_SECONDS, reason: messageOf(error) }, error)
      }
      await backoff.pause(signal)
    }
  }
}
