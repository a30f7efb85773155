/**
 * Renders the nftables rules that send a pod's UDP queries for mesh names to the servers. All other queries reach the
 * pod's own name server, so they depend on neither the servers nor Envoy.
 */

import { isIP, isIPv6 } from 'node:net'
import { DNS_PORT } from '#base'
import { LOOPBACK, replacingTable } from './redirect-rules.ts'

/** Which queries go where. */
export interface DnsRedirection {
  /** The cluster IP of the servers' DNS Service. */
  readonly server: string
  readonly domains: readonly string[]
}

/** The question's name follows the UDP header and the DNS header. */
const NAME_OFFSET_BYTES = 20
/** Only recent kernels accept a larger offset into a packet. */
const MAX_OFFSET_BYTES = 255
/** The size of an nftables register. */
const MATCH_BYTES = 16
const MAX_DOMAINS = 2
const DOMAIN = /^(?=.{1,128}$)[\w-]{1,63}(\.[\w-]{1,63})*\.?$/
/** NAT decides once for each flow, so a resolver that reuses its socket needs a separate flow for mesh names. */
const CONNTRACK_ZONE = 53

/** Returns why the rules cannot be rendered. The redirector gets these values from a pod's spec, so they are untrusted. */
export function dnsRulesObstacle({ server, domains }: DnsRedirection): string | undefined {
  if (isIP(server) === 0 || server.includes('%')) return "the DNS Service's cluster IP was unknown at injection"
  if (domains.length <= MAX_DOMAINS && domains.every((domain) => DOMAIN.test(domain))) return undefined
  return `expected at most ${MAX_DOMAINS} valid domains of up to 128 characters`
}

/** Returns why the rules would miss the pod's queries: NAT cannot change a packet's IP family. */
export function nameServerObstacle(server: string, [first = '']: readonly string[]): string | undefined {
  const isForwarder = first === '::1' || first.startsWith('127.')
  if (isForwarder || isIP(first) === 0 || isIP(first) === isIP(server)) return undefined
  return `the pod's name server ${first} and the DNS Service ${server} have different IP families`
}

/**
 * Renders the input for `nft -f -`. The rules ignore the name server's address, which a socket-level balancer may have
 * rewritten. Packets on loopback cannot leave the pod, but a forwarder's own queries are redirected.
 */
export function renderDnsRules({ server, domains }: DnsRedirection): string {
  const family = isIPv6(server) ? 'ip6' : 'ip'
  const names = domains.flatMap(suffixMatches).map((match) => `${match} ct original zone set ${CONNTRACK_ZONE} accept`)
  return replacingTable(
    `${family} hanse_dns`,
    `  chain names {
    ${names.join('\n    ')}
  }
  chain queries {
    type filter hook output priority -300; policy accept;
    udp dport ${DNS_PORT} ${family} daddr != ${LOOPBACK[family]} jump names
  }
  chain destination {
    type nat hook output priority -110; policy accept;
    udp dport ${DNS_PORT} ct original zone ${CONNTRACK_ZONE} dnat to ${server}
  }`,
  )
}

/** nftables cannot search a packet, so there is one match for each offset at which a name can end with the domain. */
function suffixMatches(domain: string): readonly string[] {
  const labels = [...domain.replace(/\.$/, '').split('.'), '']
  const suffix = Buffer.from(labels.map((label) => String.fromCharCode(label.length) + label.toUpperCase()).join(''))
  const starts = [...suffix.keys()].filter((start) => start % MATCH_BYTES === 0)
  const lastOffset = MAX_OFFSET_BYTES - Math.max(...starts)
  return Array.from({ length: lastOffset - NAME_OFFSET_BYTES + 1 }, (_, skipped) =>
    starts
      .map((start) =>
        matchIgnoringCase(NAME_OFFSET_BYTES + skipped + start, suffix.subarray(start, start + MATCH_BYTES)),
      )
      .join(' '),
  )
}

function matchIgnoringCase(offsetBytes: number, upperCase: Buffer): string {
  const mask = [...upperCase.toString()].map((character) => (/[A-Z]/.test(character) ? 'df' : 'ff')).join('')
  return `@th,${offsetBytes * 8},${upperCase.length * 8} & 0x${mask} == 0x${upperCase.toString('hex')}`
}
