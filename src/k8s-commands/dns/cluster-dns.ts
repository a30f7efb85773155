/**
 * Configures cluster DNS to forward queries for a datacenter's domain to the Hanse servers, so that every pod can
 * resolve mesh names.
 *
 * Three setups are supported: the CoreDNS Corefile; the `coredns-custom` ConfigMap, if a cloud provider manages the
 * Corefile; and kube-dns stub domains. NodeLocal DNSCache also gets a server block in its Corefile. Every pod depends
 * on cluster DNS, so any change that might break it is rejected.
 */
import { errorMessageOf } from '#base'
import {
  type ControllerSettings,
  DNS_REDIRECTION_HINT,
  hasExternalServers,
  kubernetesError,
  type Service,
} from '#kubernetes'
import { CLUSTER_SET_DOMAIN } from '#mesh'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { addServerBlock, hasServerBlock, listServerBlocks, removeServerBlock } from './coredns-block.ts'
import { type ForwardedDomain, resolveCoreDnsFeatures, serverForwardingRule } from './coredns-plugins.ts'
import { readCoreDnsPods } from './coredns-pods.ts'
import { importPatternMatchesFile, normalizeZone, parseCorefile } from './corefile.ts'
import { buildNodeLocalCorefile, NODE_LOCAL_CONFIG_MAPS, nodeLocalDnsManualSteps } from './node-local-dns.ts'

export { addServerBlock, type ForwardedDomain, removeServerBlock }

const NAMESPACE = 'kube-system'
const CUSTOM_CONFIG_MAP = 'coredns-custom'
/** Common names of the cluster DNS Service. */
const DNS_SERVICES = ['kube-dns', 'kube-dns-upstream', 'coredns']
/** Annotation on the kube-dns ConfigMap that records the stub domains written by Hanse, since JSON has no comments. */
const STUB_DOMAINS_ANNOTATION = 'hanse/stub-domains'
const REMOUNT_ANNOTATION = 'hanse/remount'
/** Stands in for the DNS Service in a dry run. The address is reserved for documentation (RFC 5737). */
const DRY_RUN_ADDRESS = '192.0.2.1'

type Tools = Pick<ClusterTools, 'get' | 'kubectl'>

interface ConfigMap {
  readonly metadata?: {
    readonly resourceVersion?: string
    readonly labels?: Readonly<Record<string, string>>
    readonly annotations?: Readonly<Record<string, string>>
  }
  readonly data?: Readonly<Record<string, string>>
}

/** One key of a ConfigMap, which the DNS pods see as a file. */
interface File {
  readonly configMap: string
  readonly key: string
  /** The ConfigMap as read from the cluster; undefined if it does not exist. */
  readonly read: ConfigMap | undefined
}

/** New content for a ConfigMap key. Null content deletes the key. */
interface Edit extends File {
  readonly text: string | null
  /** Whether the new rule answers cached names without waiting for absent servers. */
  readonly failsFast?: boolean
  readonly annotations?: Readonly<Record<string, string | null>>
}

const textOf = ({ read, key }: File): string | undefined => read?.data?.[key]
const isChange = (edit: Edit): boolean => (textOf(edit) ?? null) !== edit.text
const isForwarding = (file: File, forwarded: ForwardedDomain): boolean => hasServerBlock(textOf(file) ?? '', forwarded)
const customKey = (domain: string): string => `hanse-${domain}.server`

async function fileOf(configMap: string, key: string, tools: Tools): Promise<File> {
  return { configMap, key, read: await tools.get<ConfigMap>(['configmap', configMap, '--namespace', NAMESPACE]) }
}

/**
 * Reads one key of a ConfigMap. If RBAC forbids the read, the ConfigMap is treated as absent, so that the user only
 * needs access to the ConfigMap being edited.
 */
function fileIfAllowed(configMap: string, key: string, tools: Tools): Promise<File> {
  return fileOf(configMap, key, tools).catch((error: unknown) => {
    if (!/\bforbidden\b/i.test(errorMessageOf(error))) throw error
    return { configMap, key, read: undefined }
  })
}

/**
 * Reads the domain's key in the `coredns-custom` ConfigMap, and reports whether the Corefile imports that ConfigMap's
 * server blocks.
 */
async function customFileOf(main: File, domain: string, tools: Tools) {
  const imports = parseCorefile(textOf(main) ?? '')?.imports ?? []
  const isManaged = imports.some((pattern) => pattern.endsWith('custom/*.server'))
  const custom = await (isManaged ? fileOf : fileIfAllowed)(CUSTOM_CONFIG_MAP, customKey(domain), tools)
  return { custom, imports, isManaged }
}

function withoutBlock(file: File, domain: string): Edit {
  const before = textOf(file)
  if (before === undefined) return { ...file, text: null }
  const text = removeServerBlock(before, domain)
  return { ...file, text: text === '' && file.configMap === CUSTOM_CONFIG_MAP ? null : text }
}

/**
 * Computes the edits to the Corefile and to `coredns-custom`. The domain's server block belongs in only one of the two
 * files. The block is first removed from the other file, so that CoreDNS never loads the zone twice.
 */
async function coreDnsEdits(main: File, forwarded: ForwardedDomain, tools: Tools): Promise<readonly Edit[]> {
  const { domain } = forwarded
  const { custom, imports, isManaged } = await customFileOf(main, domain, tools)
  const [target, other] = isManaged ? [custom, main] : [main, custom]
  const { pods, configMaps } = await readCoreDnsPods(NAMESPACE, tools)
  const mounted = configMaps.filter((name) => name !== CUSTOM_CONFIG_MAP && name !== main.configMap)
  const maps = [main, custom, ...(await Promise.all(mounted.map((name) => fileIfAllowed(name, '', tools))))]
  const imported = maps
    .flatMap((map) => Object.keys(map.read?.data ?? {}).map((key) => ({ ...map, key })))
    .filter(({ key }) => key !== main.key && imports.some((pattern) => importPatternMatchesFile(pattern, key)))
  const isSame = (left: File, right: File) => left.configMap === right.configMap && left.key === right.key
  const removal = withoutBlock(other, domain)
  const otherBlocks = [main, ...imported].flatMap((file) => {
    if (isSame(file, target)) return []
    const parsed = parseCorefile((isSame(file, other) ? removal.text : textOf(file)) ?? '')
    if (parsed !== undefined) return parsed.blocks
    const reason = `key "${file.key}" of ConfigMap "${file.configMap}" has missing or unbalanced braces`
    throw kubernetesError('DNS_UNSAFE', { ...forwarded, reason })
  })
  const rule = serverForwardingRule(forwarded, resolveCoreDnsFeatures(pods, [main, target].map(textOf).join('\n')))
  const text = addServerBlock(textOf(target) ?? '', forwarded, { configMap: target.configMap, otherBlocks, rule })
  return [removal, { ...target, text, failsFast: rule.fallbackPort !== undefined }]
}

/** Parses JSON. @returns undefined if the text is not a JSON object */
function objectIn(text: string | undefined): Readonly<Record<string, unknown>> | undefined {
  try {
    const value = JSON.parse(text || '{}')
    return typeof value === 'object' && !Array.isArray(value) ? (value ?? undefined) : undefined
  } catch {
    return undefined
  }
}

/**
 * Parses the kube-dns stub domains and separates the entry for `domain` from the rest.
 *
 * @param address - IP of the release's DNS Service. Earlier Hanse versions wrote no annotation, so an entry that they
 *   wrote can only be recognized by this IP.
 */
function stubDomainsOf(file: File, domain: string, address: string | undefined) {
  const all = objectIn(textOf(file))
  if (all === undefined) return undefined
  const { [domain]: stub, ...others } = all
  const { [domain]: recorded, ...written } = objectIn(file.read?.metadata?.annotations?.[STUB_DOMAINS_ANNOTATION]) ?? {}
  const isOurs = Array.isArray(stub) && stub.length === 1 && [recorded, address].includes(stub[0])
  const isTaken = Object.keys(isOurs ? others : all).some((name) => normalizeZone(name) === normalizeZone(domain))
  return { all, others, written, isOurs, isTaken }
}

/** Computes the ConfigMap edits that forward the domain. @throws DNS_UNKNOWN, DNS_TAKEN, DNS_UNSAFE */
async function editsFor(forwarded: ForwardedDomain, tools: Tools): Promise<readonly Edit[]> {
  const { domain, address } = forwarded
  const main = await fileOf('coredns', 'Corefile', tools)
  if (textOf(main) !== undefined) return coreDnsEdits(main, forwarded, tools)
  const file = await fileOf('kube-dns', 'stubDomains', tools)
  if (file.read === undefined) throw kubernetesError('DNS_UNKNOWN', forwarded)
  const stubs = stubDomainsOf(file, domain, address)
  const reason = 'stubDomains in ConfigMap "kube-dns" is not a JSON object'
  if (stubs === undefined) throw kubernetesError('DNS_UNSAFE', { ...forwarded, reason })
  if (stubs.isTaken) throw kubernetesError('DNS_TAKEN', { domain })
  if (String(stubs.all[domain]) === address) return []
  const annotations = { [STUB_DOMAINS_ANNOTATION]: JSON.stringify({ ...stubs.written, [domain]: address }) }
  return [{ ...file, text: JSON.stringify({ ...stubs.others, [domain]: [address] }), annotations }]
}

/** Writes the edits to their ConfigMaps. @returns whether anything was changed */
async function apply(edits: readonly Edit[], tools: Tools, { isDryRun = false } = {}): Promise<boolean> {
  const changes = edits.filter(isChange)
  for (const { configMap, key, read, text, annotations } of changes) {
    const own = ['configmap', configMap, '--namespace', NAMESPACE, ...(isDryRun ? ['--dry-run=server'] : [])]
    if (read === undefined) await tools.kubectl(['create', ...own])
    if (read === undefined && isDryRun) continue
    // With `resourceVersion` set, the API server rejects the patch if the ConfigMap has changed since it was validated.
    const metadata = { resourceVersion: read?.metadata?.resourceVersion, annotations }
    await tools.kubectl([
      'patch',
      ...own,
      '--type',
      'merge',
      '--patch',
      JSON.stringify({ metadata, data: { [key]: text } }),
    ])
  }
  return changes.length > 0
}

/** Whether RBAC or an admission controller has rejected a request. */
const isRefusal = (error: unknown): boolean =>
  kubernetesError.is(error, 'TOOL_FAILED') && /\bforbidden\b|\bdenied (the )?request/i.test(error.message)

/**
 * Returns why `hanse k8s dns` could not configure this cluster. Changes nothing, and needs no release. Neither an
 * operator's own rule for the domain nor an unreachable API server counts as an obstacle.
 */
export async function clusterDnsObstacle(tools: Tools, domain = 'consul'): Promise<string | undefined> {
  try {
    await apply(await editsFor({ domain, address: DRY_RUN_ADDRESS }, tools), tools, { isDryRun: true })
    return undefined
  } catch (error) {
    if (kubernetesError.is(error, 'DNS_UNKNOWN'))
      return `namespace "${NAMESPACE}" has neither the ConfigMap "coredns" nor "kube-dns"`
    return isRefusal(error) || kubernetesError.is(error, 'DNS_UNSAFE') ? errorMessageOf(error) : undefined
  }
}

async function clusterIpOf(service: string, tools: Tools): Promise<string | undefined> {
  const found = await tools.get<Service>(['service', service, '--namespace', NAMESPACE]).catch(() => undefined)
  return found?.spec?.clusterIP
}

/** The Corefiles of NodeLocal DNSCache; empty if the cluster has none, or the user may not read them. */
async function cacheFiles(tools: Tools): Promise<readonly File[]> {
  const files = await Promise.all(NODE_LOCAL_CONFIG_MAPS.map((name) => fileIfAllowed(name, 'Corefile', tools)))
  return files.filter((file) => textOf(file) !== undefined)
}

/**
 * Computes the edits to the NodeLocal DNSCache Corefiles.
 * @throws DNS_NODE_LOCAL if a cache would bypass the forwarding, and cannot be edited safely
 */
async function cacheEdits(forwarded: ForwardedDomain, tools: Tools): Promise<readonly Edit[]> {
  const files = await cacheFiles(tools)
  if (files.length === 0) return []
  const stubs = objectIn(textOf(await fileOf('kube-dns', 'stubDomains', tools))) ?? {}
  const [, stub] = Object.entries(stubs).find(([name]) => normalizeZone(name) === normalizeZone(forwarded.domain)) ?? []
  const clusterDns = await Promise.all(DNS_SERVICES.map((service) => clusterIpOf(service, tools)))
  return files.map((file) => {
    const text = buildNodeLocalCorefile(textOf(file) ?? '', forwarded, { clusterDns, stub })
    if (text === undefined) throw kubernetesError('DNS_NODE_LOCAL', { ...forwarded, configMap: file.configMap })
    return { ...file, text }
  })
}

/**
 * Configures cluster DNS to forward a domain, and updates any configuration written by an earlier Hanse version.
 *
 * @returns whether anything had to be changed
 * @throws DNS_UNKNOWN, DNS_TAKEN, DNS_UNSAFE, DNS_REFUSED, TOOL_FAILED, TOOL_MISSING; DNS_NODE_LOCAL after the change
 */
export async function configureDomainForwarding(forwarded: ForwardedDomain, tools: Tools): Promise<boolean> {
  const isChanged = await editsFor(forwarded, tools)
    .then((edits) => apply(edits, tools))
    .catch((error: unknown) => {
      throw isRefusal(error) ? kubernetesError('DNS_REFUSED', { reason: errorMessageOf(error) }, error) : error
    })
  // Ignore failed reads: forwarding is already configured, and the user may have access only to the CoreDNS ConfigMaps.
  const edits = await cacheEdits(forwarded, tools).catch((error: unknown) => {
    if (kubernetesError.is(error, 'DNS_NODE_LOCAL')) throw error
    return []
  })
  for (const edit of edits) {
    await apply([edit], tools).catch((error: unknown) => {
      throw kubernetesError('DNS_NODE_LOCAL', { ...forwarded, configMap: edit.configMap }, error)
    })
  }
  return isChanged || edits.some(isChange)
}

/**
 * Removes the configuration that Hanse wrote for a domain, and nothing else.
 *
 * @param address - IP of the release's DNS Service, if known
 * @returns whether anything was removed
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function removeDomainForwarding(domain: string, tools: Tools, address?: string): Promise<boolean> {
  const isChanged = await removeFromClusterDns(domain, tools, address)
  const edits = (await cacheFiles(tools)).map((file) => withoutBlock(file, domain))
  return (await apply(edits, tools)) || isChanged
}

/**
 * Lists the domains that Hanse has made cluster DNS or a cache forward. Needs no release.
 *
 * @returns the upstreams in cluster DNS by domain; none if only a cache has a block
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function listForwardedDomains(tools: Tools): Promise<ReadonlyMap<string, readonly string[]>> {
  const main = await fileOf('coredns', 'Corefile', tools)
  const found = new Map<string, readonly string[]>()
  for (const file of await cacheFiles(tools))
    for (const [domain] of listServerBlocks(textOf(file) ?? '')) found.set(domain, [])
  if (textOf(main) === undefined) {
    const file = await fileOf('kube-dns', 'stubDomains', tools)
    const written = objectIn(file.read?.metadata?.annotations?.[STUB_DOMAINS_ANNOTATION]) ?? {}
    for (const [domain, address] of Object.entries(written))
      if (stubDomainsOf(file, domain, undefined)?.isOurs) found.set(domain, [String(address)])
    return found
  }
  const { custom } = await customFileOf(main, '', tools)
  for (const text of [textOf(main) ?? '', ...Object.values(custom.read?.data ?? {})])
    for (const [domain, upstreams] of listServerBlocks(text))
      found.set(domain, [...(found.get(domain) ?? []), ...upstreams])
  return found
}

async function removeFromClusterDns(domain: string, tools: Tools, address: string | undefined): Promise<boolean> {
  const main = await fileOf('coredns', 'Corefile', tools)
  if (textOf(main) !== undefined) {
    const { custom } = await customFileOf(main, domain, tools)
    return apply([withoutBlock(main, domain), withoutBlock(custom, domain)], tools)
  }
  const file = await fileOf('kube-dns', 'stubDomains', tools)
  const stubs = stubDomainsOf(file, domain, address)
  if (!stubs?.isOurs) return false
  const annotations = {
    [STUB_DOMAINS_ANNOTATION]: Object.keys(stubs.written).length === 0 ? null : JSON.stringify(stubs.written),
  }
  return apply([{ ...file, text: JSON.stringify(stubs.others), annotations }], tools)
}

/**
 * Explains why pods get no DNS answers, or wrong ones, for a domain; undefined if forwarding works.
 * @throws the same errors as configureDomainForwarding()
 */
export async function diagnoseDnsForwarding(
  forwarded: ForwardedDomain,
  tools: Tools,
): Promise<{ readonly text: string; readonly hint: string } | undefined> {
  const { domain } = forwarded
  const hint = 'hanse k8s dns'
  const missing = { text: `cluster DNS does not forward "${domain}" to the datacenter`, hint }
  const edits = await editsFor(forwarded, tools).catch((error: unknown) => {
    if (kubernetesError.is(error, 'DNS_UNKNOWN')) return undefined
    throw error
  })
  if (edits === undefined)
    return { ...missing, hint: `unless you forward the domain yourself, ${DNS_REDIRECTION_HINT}` }
  const outdated = (where: string) => ({
    text: `the block for "${domain}" in ${where} is outdated: answers may be stale, or slow while the Hanse servers are down`,
    hint,
  })
  if (edits.some(isChange)) return edits.some((edit) => isForwarding(edit, forwarded)) ? outdated('CoreDNS') : missing
  try {
    const edit = (await cacheEdits(forwarded, tools)).find(isChange)
    if (edit === undefined) return undefined
    if (isForwarding(edit, forwarded)) return outdated('NodeLocal DNSCache')
    const { configMap } = edit
    const { message: text, hint: byHand } = kubernetesError('DNS_NODE_LOCAL', { ...forwarded, configMap })
    return {
      text,
      hint: `${hint}; if an add-on manager reverts the change, edit the manifest that the add-on is installed from: ${byHand}`,
    }
  } catch (error) {
    if (!kubernetesError.is(error, 'DNS_NODE_LOCAL')) throw error
    return { text: error.message, hint: error.hint ?? hint }
  }
}

/**
 * Whether cluster DNS is already configured for the domain exactly as configureDomainForwarding() would configure it.
 * @throws the same errors as configureDomainForwarding()
 */
export async function isDomainForwardingConfigured(forwarded: ForwardedDomain, tools: Tools): Promise<boolean> {
  return (await diagnoseDnsForwarding(forwarded, tools)) === undefined
}

/**
 * Makes the kubelets mount the edited ConfigMaps now. A kubelet does so when a pod's annotations change, and otherwise
 * only at its periodic sync, up to 90 seconds later. That sync remains for a user who may not annotate the pods.
 */
async function remountConfigMaps(tools: Tools): Promise<void> {
  const annotate = ['annotate', 'pods', '--namespace', NAMESPACE, '--selector', 'k8s-app=kube-dns', '--overwrite']
  for (const change of [`${REMOUNT_ANNOTATION}=true`, `${REMOUNT_ANNOTATION}-`])
    await tools.kubectl([...annotate, change]).catch(() => {})
}

/**
 * Configures cluster DNS so that pods can resolve the mesh DNS names of the datacenter that runs in this cluster.
 *
 * @param release - Helm release name; may be undefined if the namespace has only one
 * @param options.despiteRedirection - also configure it, if possible, when injected pods redirect their own queries
 * @returns the domains, whether cluster DNS was left alone because of redirection, and what the operator still has to do
 * @throws RELEASE_UNKNOWN, DNS_OFF, and the errors of configureDomainForwarding()
 */
export async function configureClusterDns(
  release: string | undefined,
  tools: ClusterTools,
  { despiteRedirection = false } = {},
): Promise<
  ForwardedDomain & Readonly<Record<'furtherDomains' | 'notes', readonly string[]> & { isRedirected?: true }>
> {
  const settings = await readReleaseSettings(release, tools)
  const forwarded = await readDnsForwardingTarget(settings, tools)
  const furtherDomains = additionalDnsDomains(settings)
  if (settings.injection.dnsRedirection.byDefault) {
    const obstacle = despiteRedirection && (await clusterDnsObstacle(tools, forwarded.domain))
    const note = `Injected pods resolve mesh names through dns.enableRedirection. Cluster DNS is unchanged${obstacle ? `: ${obstacle}` : ''}`
    if (!despiteRedirection || obstacle) return { ...forwarded, furtherDomains, notes: [note], isRedirected: true }
  }
  for (const domain of [forwarded.domain, ...furtherDomains]) {
    if (await configureDomainForwarding({ ...forwarded, domain }, tools)) await remountConfigMaps(tools)
  }
  const removed = settings.multiClusterServices.enabled
    ? []
    : await removeClusterSetDnsForwarding(forwarded.address, tools)
  const notes = (await cacheFiles(tools).catch(() => [])).flatMap((file) =>
    [forwarded.domain, ...furtherDomains].flatMap((domain) =>
      nodeLocalDnsManualSteps(file.configMap, textOf(file) ?? '', file.read?.metadata?.labels ?? {}, {
        ...forwarded,
        domain,
      }),
    ),
  )
  const limits = await dnsOutageNotes(forwarded, tools).catch(() => [])
  return { ...forwarded, furtherDomains, notes: [...new Set(notes), ...limits, ...removed] }
}

/**
 * Returns a note if cluster DNS cannot answer quickly during an outage of the servers.
 * @throws the same errors as configureDomainForwarding()
 */
export async function dnsOutageNotes(forwarded: ForwardedDomain, tools: Tools): Promise<readonly string[]> {
  if ((await editsFor(forwarded, tools)).some(({ failsFast }) => failsFast)) return []
  return [
    `While the Hanse servers are down, lookups in "${forwarded.domain}" will be slow or fail. To avoid this, all pods of Deployment "coredns" need an image tag of 1.10.0 or later, and must not use the host network; see docs/reference/dns.md#caching-and-server-outages.`,
  ]
}

/**
 * Stops forwarding `clusterset.local` to a datacenter that no longer serves it. If the forwarding stayed and the
 * servers use cluster DNS as their recursor, queries would loop between the two.
 *
 * @returns the lines to print
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function removeClusterSetDnsForwarding(address: string, tools: Tools): Promise<readonly string[]> {
  const domain = CLUSTER_SET_DOMAIN
  // Remove only forwarding that points to this release. The domain may belong to another release, or to another
  // implementation of Multi-Cluster Services.
  const edits = await editsFor({ domain, address }, tools).catch(() => undefined)
  const isOurs = edits && (!edits.some(isChange) || edits.some((edit) => isForwarding(edit, { domain, address })))
  if (!isOurs || !(await removeDomainForwarding(domain, tools, address))) return []
  return [`Cluster DNS no longer forwards "${domain}"`]
}

/** Names the pods behind the release's DNS Service. */
export const describeDnsPods = (settings: ControllerSettings): string =>
  hasExternalServers(settings) ? 'the DNS proxy' : 'the servers'

/** Returns what to do if an injected pod cannot resolve mesh names. */
export const meshNameHint = (settings: ControllerSettings): string =>
  settings.injection.dnsRedirection.byDefault
    ? `recreate the pod if it is older than dns.enableRedirection or the DNS Service, allow its egress to UDP port 8600 of ${describeDnsPods(settings)}, and run "hanse k8s check"`
    : `run "hanse k8s dns"; if cluster DNS cannot be edited, ${DNS_REDIRECTION_HINT}`

/** Returns the DNS domains that the datacenter serves in addition to its main domain. */
export const additionalDnsDomains = ({ multiClusterServices }: ControllerSettings): readonly string[] =>
  multiClusterServices.enabled ? [CLUSTER_SET_DOMAIN] : []

/**
 * Returns the datacenter's DNS domain and the cluster IP of its DNS Service.
 * @throws DNS_OFF, TOOL_FAILED, TOOL_MISSING
 */
export async function readDnsForwardingTarget(
  { name, domain }: ControllerSettings,
  tools: ClusterTools,
): Promise<ForwardedDomain> {
  const service = await tools.get<Service>(['service', `${name}-dns`])
  const address = service?.spec?.clusterIP
  if (!address || address === 'None') throw kubernetesError('DNS_OFF', { service: `${name}-dns` })
  return { domain, address }
}
