/**
 * Makes the DNS of a cluster forward the domain of a datacenter to its servers, so that every pod can resolve its names.
 *
 * There are three ways: the Corefile of CoreDNS; the ConfigMap `coredns-custom`, where a provider manages the Corefile; and the
 * stub domains of kube-dns. All pods depend on this configuration, so a change that may break it is rejected.
 */
import { messageOf } from '#base'
import type { Service } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { corefileWith, corefileWithout, type ForwardedDomain } from './coredns-block.ts'
import { argumentsOf, blockFor, matchesFile, parseCorefile, zoneOf } from './corefile.ts'
import { installedRelease } from './releases.ts'

export { corefileWith, corefileWithout, type ForwardedDomain }

const NAMESPACE = 'kube-system'
const CUSTOM = 'coredns-custom'
/** The ConfigMap of NodeLocal DNSCache, as the Kubernetes addon and as Kubespray name it. */
const NODE_LOCAL = ['node-local-dns', 'nodelocaldns']
/** The names that the Service of the cluster's DNS has. */
const DNS_SERVICES = ['kube-dns', 'kube-dns-upstream', 'coredns']
/** On the ConfigMap of kube-dns, whose JSON has no comments: the stub domains that this program has written. */
const WRITTEN = 'hanse/stub-domains'

type Tools = Pick<ClusterTools, 'get' | 'kubectl'>

interface ConfigMap {
  readonly metadata?: { readonly resourceVersion?: string; readonly annotations?: Readonly<Record<string, string>> }
  readonly data?: Readonly<Record<string, string>>
}

interface Deployment {
  readonly spec?: {
    readonly template: {
      readonly spec: {
        readonly containers: readonly { readonly image: string }[]
        readonly volumes?: readonly { readonly configMap?: { readonly name: string } }[]
      }
    }
  }
}

/** A key of a ConfigMap. */
interface File {
  readonly configMap: string
  readonly key: string
  /** Undefined where the ConfigMap does not exist. */
  readonly read: ConfigMap | undefined
}

/** New content for a key; null deletes it. */
interface Edit extends File {
  readonly text: string | null
  readonly annotations?: Readonly<Record<string, string | null>>
}

const textOf = ({ read, key }: File): string | undefined => read?.data?.[key]
const isChange = (edit: Edit): boolean => (textOf(edit) ?? null) !== edit.text
const customKey = (domain: string): string => `hanse-${domain}.server`

async function fileOf(configMap: string, key: string, tools: Tools): Promise<File> {
  return { configMap, key, read: await tools.get<ConfigMap>(['configmap', configMap, '--namespace', NAMESPACE]) }
}

/** Treats a ConfigMap that the user may not read as absent: access to the one that is edited is enough. */
function fileIfAllowed(configMap: string, key: string, tools: Tools): Promise<File> {
  return fileOf(configMap, key, tools).catch((error: unknown) => {
    if (!/\bforbidden\b/i.test(messageOf(error))) throw error
    return { configMap, key, read: undefined }
  })
}

/** The domain's key in `coredns-custom`, and whether the Corefile imports it. */
async function customFileOf(main: File, domain: string, tools: Tools) {
  const imports = parseCorefile(textOf(main) ?? '')?.imports ?? []
  const isManaged = imports.some((pattern) => pattern.endsWith('custom/*.server'))
  const custom = await (isManaged ? fileOf : fileIfAllowed)(CUSTOM, customKey(domain), tools)
  return { custom, imports, isManaged }
}

function withoutBlock(file: File, domain: string): Edit {
  const before = textOf(file)
  if (before === undefined) return { ...file, text: null }
  const text = corefileWithout(before, domain)
  return { ...file, text: text === '' && file.configMap === CUSTOM ? null : text }
}

/** `serve_stale … verify` is safe from CoreDNS 1.9.3 on. An image without a version in its tag is taken for a recent one. */
function canVerify(image: string): boolean {
  const [, minor = '99', patch = '0'] = /coredns[^:]*:v?1\.(\d+)\.(\d+)/.exec(image) ?? []
  return Number(minor) > 9 || (Number(minor) === 9 && Number(patch) >= 3)
}

/** The edits for CoreDNS. A removal comes first, so that CoreDNS never loads the zone twice. */
async function coreDnsEdits(main: File, forwarded: ForwardedDomain, tools: Tools): Promise<readonly Edit[]> {
  const { domain } = forwarded
  const { custom, imports, isManaged } = await customFileOf(main, domain, tools)
  const [target, other] = isManaged ? [custom, main] : [main, custom]
  // A user who may edit the ConfigMap need not be allowed to read the Deployment.
  const deployment = await tools
    .get<Deployment>(['deployment', 'coredns', '--namespace', NAMESPACE])
    .catch(() => undefined)
  const { containers = [], volumes = [] } = deployment?.spec?.template.spec ?? {}
  const mounted = volumes
    .flatMap(({ configMap }) => configMap?.name ?? [])
    .filter((name) => name !== CUSTOM && name !== main.configMap)
  const maps = [main, custom, ...(await Promise.all(mounted.map((name) => fileIfAllowed(name, '', tools))))]
  const imported = maps
    .flatMap((map) => Object.keys(map.read?.data ?? {}).map((key) => ({ ...map, key })))
    .filter(({ key }) => key !== main.key && imports.some((pattern) => matchesFile(pattern, key)))
  const isSame = (left: File, right: File) => left.configMap === right.configMap && left.key === right.key
  const removal = withoutBlock(other, domain)
  const otherBlocks = [main, ...imported].flatMap((file) => {
    if (isSame(file, target)) return []
    const parsed = parseCorefile((isSame(file, other) ? removal.text : textOf(file)) ?? '')
    if (parsed !== undefined) return parsed.blocks
    const reason = `key "${file.key}" of ConfigMap "${file.configMap}" has missing or unbalanced braces`
    throw kubernetesError('DNS_UNSAFE', { ...forwarded, reason })
  })
  const context = {
    configMap: target.configMap,
    otherBlocks,
    canVerify: containers.every(({ image }) => canVerify(image)),
  }
  return [removal, { ...target, text: corefileWith(textOf(target) ?? '', forwarded, context) }]
}

/** @returns undefined for text that is no JSON object */
function objectIn(text: string | undefined): Readonly<Record<string, unknown>> | undefined {
  try {
    const value = JSON.parse(text || '{}')
    return typeof value === 'object' && !Array.isArray(value) ? (value ?? undefined) : undefined
  } catch {
    return undefined
  }
}

/**
 * The stub domains of kube-dns, with that of a domain set apart.
 *
 * @param address - of the release's DNS Service: earlier releases left no annotation, and their entry is known by it alone
 */
function stubDomainsOf(file: File, domain: string, address: string | undefined) {
  const all = objectIn(textOf(file))
  if (all === undefined) return undefined
  const { [domain]: stub, ...others } = all
  const { [domain]: recorded, ...written } = objectIn(file.read?.metadata?.annotations?.[WRITTEN]) ?? {}
  const isOurs = Array.isArray(stub) && stub.length === 1 && [recorded, address].includes(stub[0])
  const isTaken = Object.keys(isOurs ? others : all).some((name) => zoneOf(name) === zoneOf(domain))
  return { all, others, written, isOurs, isTaken }
}

/** @throws DNS_UNKNOWN, DNS_TAKEN, DNS_UNSAFE */
async function editsFor(forwarded: ForwardedDomain, tools: Tools): Promise<readonly Edit[]> {
  const { domain, address } = forwarded
  const main = await fileOf('coredns', 'Corefile', tools)
  if (textOf(main) !== undefined) return coreDnsEdits(main, forwarded, tools)
  const file = await fileOf('kube-dns', 'stubDomains', tools)
  if (file.read === undefined) throw kubernetesError('DNS_UNKNOWN', forwarded)
  const stubs = stubDomainsOf(file, domain, address)
  const reason = 'stubDomains of ConfigMap "kube-dns" is no JSON object'
  if (stubs === undefined) throw kubernetesError('DNS_UNSAFE', { ...forwarded, reason })
  if (stubs.isTaken) throw kubernetesError('DNS_TAKEN', { domain })
  if (String(stubs.all[domain]) === address) return []
  const annotations = { [WRITTEN]: JSON.stringify({ ...stubs.written, [domain]: address }) }
  return [{ ...file, text: JSON.stringify({ ...stubs.others, [domain]: [address] }), annotations }]
}

/** @returns whether anything was changed */
async function apply(edits: readonly Edit[], tools: Tools): Promise<boolean> {
  const changes = edits.filter(isChange)
  for (const { configMap, key, read, text, annotations } of changes) {
    const own = ['configmap', configMap, '--namespace', NAMESPACE]
    if (read === undefined) await tools.kubectl(['create', ...own])
    // With the version, the API server rejects the patch if what was checked has changed since.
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

/** An upstream of `forward` without the default scheme and port. */
const hostOf = (upstream: string): string => upstream.replace(/^(?:dns:\/\/)?(?:\[(.*)\]|([^:]*))(?::53)?$/, '$1$2')

async function clusterIpOf(service: string, tools: Tools): Promise<string | undefined> {
  const found = await tools.get<Service>(['service', service, '--namespace', NAMESPACE]).catch(() => undefined)
  return found?.spec?.clusterIP
}

/**
 * The ConfigMap of a NodeLocal DNSCache that keeps queries for a domain from the datacenter; undefined where none does.
 *
 * By default the cache sends only the cluster's own zones to the cluster's DNS, and all others to the resolver of the node. It also
 * follows the stub domains of kube-dns. An operator's own rule for the domain is trusted: it may lead through a load balancer or
 * another resolver.
 */
async function bypassingCache({ domain, address }: ForwardedDomain, tools: Tools): Promise<string | undefined> {
  for (const name of NODE_LOCAL) {
    const text = textOf(await fileIfAllowed(name, 'Corefile', tools))
    if (text === undefined) continue
    const stubs = objectIn(textOf(await fileOf('kube-dns', 'stubDomains', tools)))
    if (String(stubs?.[domain]) === address) continue
    const blocks = parseCorefile(text)?.blocks ?? []
    const root = blockFor('.', blocks)
    const labels = zoneOf(domain).split('.')
    const zones = labels.map((_, at) => labels.slice(at).join('.'))
    const hasOwnRule =
      zones.some((zone) => blockFor(zone, blocks) !== undefined) ||
      root?.directives.some(([plugin, from = '']) => plugin === 'forward' && zones.includes(zoneOf(from)))
    if (hasOwnRule) continue
    const upstreamsOf = (zone: string) => argumentsOf('forward', blockFor(zone, blocks))?.slice(1).map(hostOf) ?? []
    const reaching = [
      ...[address, '__PILLAR__CLUSTER__DNS__', ...upstreamsOf('in-addr.arpa'), ...upstreamsOf('cluster.local')],
      ...(await Promise.all(DNS_SERVICES.map((service) => clusterIpOf(service, tools)))),
    ]
    const upstreams = upstreamsOf('.')
    if (upstreams.length === 0 || !upstreams.every((each) => reaching.includes(each))) return name
  }
  return undefined
}

/**
 * Makes the cluster's DNS forward a domain, and updates what an earlier release has written.
 *
 * @returns whether anything had to be changed
 * @throws DNS_UNKNOWN, DNS_TAKEN, DNS_UNSAFE, TOOL_FAILED, TOOL_MISSING; DNS_NODE_LOCAL after the change
 */
export async function forwardDomain(forwarded: ForwardedDomain, tools: Tools): Promise<boolean> {
  const isChanged = await apply(await editsFor(forwarded, tools), tools)
  // A user whose rights end at the ConfigMaps of CoreDNS has still configured it.
  const configMap = await bypassingCache(forwarded, tools).catch(() => undefined)
  if (configMap !== undefined) throw kubernetesError('DNS_NODE_LOCAL', { ...forwarded, configMap })
  return isChanged
}

/**
 * Removes what this program has written for a domain, and nothing else.
 *
 * @param address - of the release's DNS Service, where it is known
 * @returns whether there was anything
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function forgetDomain(domain: string, tools: Tools, address?: string): Promise<boolean> {
  const main = await fileOf('coredns', 'Corefile', tools)
  if (textOf(main) !== undefined) {
    const { custom } = await customFileOf(main, domain, tools)
    return apply([withoutBlock(main, domain), withoutBlock(custom, domain)], tools)
  }
  const file = await fileOf('kube-dns', 'stubDomains', tools)
  const stubs = stubDomainsOf(file, domain, address)
  if (!stubs?.isOurs) return false
  const annotations = { [WRITTEN]: Object.keys(stubs.written).length === 0 ? null : JSON.stringify(stubs.written) }
  return apply([{ ...file, text: JSON.stringify(stubs.others), annotations }], tools)
}

/** Why pods get no answers, or wrong ones, for a domain; undefined where all is well. @throws as forwardDomain() */
export async function forwardingProblem(
  forwarded: ForwardedDomain,
  tools: Tools,
): Promise<{ readonly text: string; readonly hint: string } | undefined> {
  const { domain, address } = forwarded
  const hint = 'hanse k8s dns'
  const missing = { text: `the cluster's DNS does not ask the datacenter for names of "${domain}"`, hint }
  const edits = await editsFor(forwarded, tools).catch((error: unknown) => {
    if (kubernetesError.is(error, 'DNS_UNKNOWN')) return undefined
    throw error
  })
  if (edits === undefined) return missing
  if (edits.some(isChange)) {
    const isOutdated = edits.some((edit) => textOf(edit)?.includes(`forward . ${address}\n`))
    const text = `the block for "${domain}" in CoreDNS is outdated, and may serve stale answers while the servers are up`
    return isOutdated ? { text, hint } : missing
  }
  const configMap = await bypassingCache(forwarded, tools)
  if (configMap === undefined) return undefined
  const bypassed = kubernetesError('DNS_NODE_LOCAL', { ...forwarded, configMap })
  return { text: bypassed.message, hint: bypassed.hint ?? hint }
}

/** Whether the queries of pods for a domain reach that address, as this release would configure it. @throws as forwardDomain() */
export async function isForwarded(forwarded: ForwardedDomain, tools: Tools): Promise<boolean> {
  return (await forwardingProblem(forwarded, tools)) === undefined
}

/**
 * Lets the pods of a cluster use the names of a datacenter.
 *
 * @param release - which one of the namespace; undefined: the only one
 * @throws RELEASE_UNKNOWN, DNS_OFF; what forwardDomain() throws
 */
export async function forwardNames(release: string | undefined, tools: ClusterTools): Promise<ForwardedDomain> {
  const settings = await installedRelease(release, tools)
  const forwarded = await domainOf(settings, tools)
  await forwardDomain(forwarded, tools)
  return forwarded
}

/** Where a datacenter answers questions for names. @throws DNS_OFF, TOOL_FAILED, TOOL_MISSING */
export async function domainOf({ name, domain }: ControllerSettings, tools: ClusterTools): Promise<ForwardedDomain> {
  const service = await tools.get<Service>(['service', `${name}-dns`])
  const address = service?.spec?.clusterIP
  if (!address || address === 'None') throw kubernetesError('DNS_OFF', { service: `${name}-dns` })
  return { domain, address }
}
