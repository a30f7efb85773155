/**
 * Pure functions that render the nftables and iptables rules for redirecting the TCP traffic of a host or pod to its
 * sidecar.
 *
 * Outbound connections go to the sidecar's outbound port, unless the sidecar itself opens them. Inbound connections go
 * to the sidecar's inbound port. Loopback traffic is not redirected. Connections that are already established are
 * explicitly exempt, because conntrack first sees them in mid-stream and would treat them as new. Rules are replaced
 * atomically.
 */

import { isIPv6 } from 'node:net'
import { DNS_PORT } from '#base'

/** Redirection settings and exclusions. Users are names or UIDs, and networks are IPv4 or IPv6 CIDRs. */
export interface TrafficRedirectConfig {
  readonly inboundPort: number
  readonly outboundPort: number
  readonly withoutInboundPorts: readonly number[]
  readonly withoutOutboundPorts: readonly number[]
  readonly withoutNetworks: readonly string[]
  /** Users whose traffic is not redirected. */
  readonly withoutUsers: readonly [sidecar: string, ...others: string[]]
  /** The address and port to which IPv4 DNS queries are redirected. */
  readonly dns?: { readonly address: string; readonly port: number }
}

/**
 * How one IP family is handled. `redirect` sends connections to the sidecar. `block` resets those connections instead,
 * and is used if the kernel lacks NAT for the family.
 */
export interface IpFamilyAction {
  readonly family: 'ip' | 'ip6'
  readonly action: 'redirect' | 'block'
}

/** The nftables table name and the prefix of the iptables chain names. */
const TABLE_NAME = 'hanse_redirect'
export const LOOPBACK = { ip: '127.0.0.0/8', ip6: '::1/128' } as const
const ESTABLISHED = {
  nft: 'tcp flags & (fin | syn | rst | ack) != syn accept',
  iptables: '-p tcp ! --syn -j RETURN',
} as const

/** Renders the input for `nft -f -`, as one transaction for all families. */
export const renderNftRules = (wanted: TrafficRedirectConfig, families: readonly IpFamilyAction[]): string =>
  lines(families.flatMap((rules) => [...nftDeletion(rules.family), ...nftTable(wanted, rules)]))

/** The input for `nft -f -` that removes the IPv6 rules. */
export const NFT_DELETE_IPV6_RULES = lines(nftDeletion('ip6'))

/**
 * Renders the nft commands that delete Hanse's table. The commands add the table first, because nft fails to delete a
 * table that does not exist.
 */
function nftDeletion(family: IpFamilyAction['family']): readonly string[] {
  return [`add table ${family} ${TABLE_NAME}`, `delete table ${family} ${TABLE_NAME}`]
}

/**
 * Renders the input for `nft -f -` that creates or replaces a table, such as `inet hanse_syn_filter`. Declare its sets
 * with `typeof`: nft 1.0 crashes in a network namespace that has a set which nft 1.1 declared with `type`.
 */
export const replacingTable = (table: string, body: string): string =>
  lines([`add table ${table}`, `delete table ${table}`, `table ${table} {`, body, '}'])

function nftTable(wanted: TrafficRedirectConfig, { family, action }: IpFamilyAction): readonly string[] {
  const { inboundPort, outboundPort, withoutInboundPorts, withoutOutboundPorts, dns } = wanted
  const isBlocked = action === 'block'
  const except = (what: string, values: readonly (string | number)[]) =>
    values.length === 0 ? [] : [`${what} { ${[...new Set(values)].join(', ')} } accept`]
  const chain = (name: string, hook: string, rules: readonly string[], port: number) => [
    `  chain ${name} {`,
    `    type ${isBlocked ? 'filter' : 'nat'} hook ${hook} priority -100; policy accept;`,
    ...[ESTABLISHED.nft, ...rules].map((rule) => `    ${rule}`),
    `    meta l4proto tcp ${isBlocked ? 'reject with tcp reset' : `redirect to :${port}`}`,
    '  }',
  ]
  const queries =
    dns === undefined || family === 'ip6'
      ? []
      : ['udp', 'tcp'].map((each) => `${each} dport ${DNS_PORT} dnat to ${at(dns)}`)
  const outbound = [
    ...except('meta skuid', wanted.withoutUsers),
    ...queries,
    // One rule per network, because an nftables set cannot contain overlapping networks.
    ...directNetworks(wanted, family).map((network) => `${family} daddr ${network} accept`),
    ...except('tcp dport', withoutOutboundPorts),
  ]
  const inbound = isBlocked
    ? ['iifname "lo" accept', ...except('tcp dport', [...withoutInboundPorts, inboundPort])]
    : except('tcp dport', withoutInboundPorts)
  return [
    `table ${family} ${TABLE_NAME} {`,
    ...chain('outbound', 'output', outbound, outboundPort),
    ...chain('inbound', isBlocked ? 'input' : 'prerouting', inbound, inboundPort),
    '}',
  ]
}

/**
 * Returns the iptables table for an action (`nat` for redirect, `filter` for block) and the jump rules, which send
 * packets from the table's built-in chains to Hanse's chains. The rules omit the leading `-A` or `-C`.
 */
export function iptablesJumpRules(action: IpFamilyAction['action']): { table: string; jumps: readonly string[] } {
  const [table, inbound] = action === 'block' ? ['filter', 'INPUT'] : ['nat', 'PREROUTING']
  return { table, jumps: [`OUTPUT -j ${TABLE_NAME}_out`, `${inbound} -p tcp -j ${TABLE_NAME}_in`] }
}

/**
 * Renders the input for `iptables-restore --noflush` or `ip6tables-restore --noflush`.
 *
 * @param jumps - the rules from `iptablesJumpRules()` that are not installed yet
 */
export function renderIptablesRules(
  wanted: TrafficRedirectConfig,
  { family, action }: IpFamilyAction,
  jumps: readonly string[],
): string {
  const { inboundPort, outboundPort, withoutInboundPorts, withoutOutboundPorts, dns } = wanted
  const isBlocked = action === 'block'
  const exceptPort = (port: number) => `-p tcp --dport ${port} -j RETURN`
  const rest = (port: number) =>
    `-p tcp -j ${isBlocked ? 'REJECT --reject-with tcp-reset' : `REDIRECT --to-ports ${port}`}`
  const queries =
    dns === undefined || family === 'ip6'
      ? []
      : ['udp', 'tcp'].map((each) => `-p ${each} --dport ${DNS_PORT} -j DNAT --to-destination ${at(dns)}`)
  const outbound = [
    ESTABLISHED.iptables,
    ...wanted.withoutUsers.map((user) => `-m owner --uid-owner ${user} -j RETURN`),
    ...queries,
    ...directNetworks(wanted, family).map((network) => `-d ${network} -j RETURN`),
    ...withoutOutboundPorts.map(exceptPort),
    rest(outboundPort),
  ]
  const inbound = [
    ESTABLISHED.iptables,
    ...(isBlocked ? ['-i lo -j RETURN', exceptPort(inboundPort)] : []),
    ...withoutInboundPorts.map(exceptPort),
    rest(inboundPort),
  ]
  return lines([
    ...emptyChains(action),
    ...outbound.map((rule) => `-A ${TABLE_NAME}_out ${rule}`),
    ...inbound.map((rule) => `-A ${TABLE_NAME}_in ${rule}`),
    // Put jumps at the start of filter chains: a host firewall usually has ACCEPT rules, so a jump at the end of the
    // chain would never be reached.
    ...jumps.map((jump) => `${isBlocked ? '-I' : '-A'} ${jump}`),
    'COMMIT',
  ])
}

/** Renders the `ip6tables-restore --noflush` input that removes Hanse's redirect rules or block rules. */
export const renderIptablesCleanup = (action: IpFamilyAction['action']): string =>
  lines([...emptyChains(action), 'COMMIT'])

/**
 * Renders the declarations of Hanse's chains. In iptables-restore, declaring a chain that already exists flushes that
 * chain.
 */
function emptyChains(action: IpFamilyAction['action']): readonly string[] {
  return [`*${iptablesJumpRules(action).table}`, `:${TABLE_NAME}_out - [0:0]`, `:${TABLE_NAME}_in - [0:0]`]
}

function directNetworks(
  { withoutNetworks }: TrafficRedirectConfig,
  family: IpFamilyAction['family'],
): readonly string[] {
  const isOfFamily = (network: string) => isIPv6(network.split('/')[0] ?? '') === (family === 'ip6')
  return [LOOPBACK[family], ...withoutNetworks.filter(isOfFamily)]
}

function at({ address, port }: NonNullable<TrafficRedirectConfig['dns']>): string {
  return `${address}:${port}`
}

function lines(all: readonly string[]): string {
  return `${all.join('\n')}\n`
}
