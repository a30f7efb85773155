/**
 * Adds and removes the Corefile server block that makes CoreDNS forward a domain to a datacenter. No I/O.
 */
import { kubernetesError } from '#kubernetes'
import {
  FALLBACK_IP,
  type ForwardedDomain,
  type ForwardingRule,
  resolveCoreDnsFeatures,
  serverForwardingRule,
} from './coredns-plugins.ts'
import { findZoneBlock, normalizeZone, parseCorefile, pluginArguments, type ServerBlock } from './corefile.ts'

/** What is known about the CoreDNS installation beyond the file being edited. */
export interface CoreDnsContext {
  /** Name of the ConfigMap that holds the file, for error messages. */
  readonly configMap?: string
  /** The server blocks in the other configuration files that CoreDNS loads. */
  readonly otherBlocks?: readonly ServerBlock[]
  /** By default, the rule for a CoreDNS of unknown version. */
  readonly rule?: ForwardingRule
}

const startMarker = (domain: string): string => `# hanse: names of "${domain}"`
const endMarker = (domain: string): string => `# hanse: end of "${domain}"`

/**
 * Builds the server block for the domain, with the same port and bind address as the root zone's block. Queries arrive
 * only on that port and address, and CoreDNS may lack the privilege to bind port 53.
 */
function serverBlock(
  domain: string,
  blocks: readonly ServerBlock[],
  { plugins, fallbackPort }: ForwardingRule,
): string {
  const isRoot = (key: string) => /^(?:dns:\/\/)?\.(?::|$)/.test(key)
  const root = blocks.find(({ keys }) => keys.some(isRoot))
  const port = (root?.keys.find(isRoot) ?? '.:53').replace(/^[^.]*\./, '')
  const bind = pluginArguments('bind', root)
  // A block is recognized by the start marker before it.
  const block = (key: string, lines: readonly string[]) =>
    `${startMarker(domain)}\n${key} {\n${lines.map((line) => `    ${line}\n`).join('')}}\n`
  // A build of CoreDNS is only known to have the `bind` plugin if the root zone uses it.
  const bindTo = (addresses: readonly string[] = []) => (bind === undefined ? [] : [`bind ${addresses.join(' ')}`])
  const main = block(`${domain}${port}`, ['errors', ...bindTo(bind), ...plugins])
  // With no plugin after it, `cache` returns SERVFAIL. An empty block would return REFUSED, which some resolvers ignore.
  const fallback =
    fallbackPort === undefined ? '' : block(`${domain}:${fallbackPort}`, [...bindTo([FALLBACK_IP]), 'cache'])
  return `${main}${fallback}${endMarker(domain)}\n`
}

function ownBlocks(corefile: string, domain: string): readonly ServerBlock[] {
  const isOurs = ({ keys, start }: ServerBlock) =>
    keys.every((key) => normalizeZone(key) === normalizeZone(domain)) &&
    corefile.slice(0, start).trimEnd().endsWith(startMarker(domain))
  return parseCorefile(corefile)?.blocks.filter(isOurs) ?? []
}

/** Whether any release of Hanse has written a block that forwards the domain to this address. */
export const hasServerBlock = (corefile: string, { domain, address }: ForwardedDomain): boolean =>
  ownBlocks(corefile, domain).some((block) => pluginArguments('forward', block)?.includes(address))

/** The domains for which Hanse has written a block, each with the arguments of its `forward` plugin. */
export function listServerBlocks(corefile: string): readonly (readonly [string, readonly string[]])[] {
  const domains = new Set([...corefile.matchAll(/# hanse: names of "([^"\n]+)"/g)].map(([, domain = '']) => domain))
  return [...domains].flatMap((domain) =>
    ownBlocks(corefile, domain).map((block) => [domain, pluginArguments('forward', block) ?? []] as const),
  )
}

/** Removes the server block that Hanse wrote for a domain. Any other text between the marker comments is preserved. */
export function removeServerBlock(corefile: string, domain: string): string {
  const ours = ownBlocks(corefile, domain)
  if (ours.length === 0) return corefile
  return ours
    .reduceRight((text, { start, end }) => text.slice(0, start) + text.slice(end).replace(/^[ \t\r]*\n/, ''), corefile)
    .split(/(?<=\n)/)
    .filter((line) => ![startMarker(domain), endMarker(domain)].includes(line.trim()))
    .join('')
}

/**
 * Returns the Corefile with a server block that forwards the domain.
 * @throws DNS_TAKEN if another block serves the domain; DNS_UNSAFE
 */
export function addServerBlock(corefile: string, forwarded: ForwardedDomain, context: CoreDnsContext = {}): string {
  const { configMap = 'coredns', otherBlocks = [] } = context
  const { domain } = forwarded
  const unsafe = (reason: string) => kubernetesError('DNS_UNSAFE', { ...forwarded, reason })
  if (!/^(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?$/.test(domain) || domain.length > 253)
    throw unsafe('the domain is not a valid DNS name')
  const others = removeServerBlock(corefile, domain)
  const parsed = parseCorefile(others)
  if (parsed === undefined) throw unsafe(`ConfigMap "${configMap}" has missing or unbalanced braces`)
  const blocks = [...parsed.blocks, ...otherBlocks]
  // A server block for the Kubernetes cluster domain (such as `cluster.local`) would shadow every Kubernetes DNS name.
  const isClusterDomain = blocks.some((block) =>
    pluginArguments('kubernetes', block)?.map(normalizeZone).includes(normalizeZone(domain)),
  )
  if (isClusterDomain || findZoneBlock(domain, blocks) !== undefined) throw kubernetesError('DNS_TAKEN', { domain })
  const block = serverBlock(domain, blocks, context.rule ?? serverForwardingRule(forwarded, resolveCoreDnsFeatures()))
  if (corefile.replace(block, '') === others && corefile !== others) return corefile
  return `${others}${others === '' || others.endsWith('\n') ? '' : '\n'}${block}`
}
