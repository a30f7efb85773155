/**
 * Renders the nftables rules with which a pod refuses connections before the TCP handshake completes: another sidecar's
 * plaintext, and its own connections to Services without endpoints. Envoy's health checks lease the elements of their
 * sets. See docs/decisions/0037-syn-filter.md.
 */
import { REFUSALS, SOCKET_MARKS, SYN_FILTER } from '#base'
import { replacingTable } from './redirect-rules.ts'

/** Between the usual initial values of 64 and 128. A client that starts at 128 must be 32 hops away to match. */
const SIDECAR_TTL = 96
const MAX_HOPS = 15
const MAX_ELEMENTS = 4_096

/**
 * A chain that changes the set by the port in the last 16 bits of the IPv4 destination address. nftables 1.1 accepts
 * only a port field as the key, so the chain copies those bits there, and restores the field. It copies single bytes,
 * which have no type.
 */
const changePortsChain = (change: 'update' | 'delete') => `chain ${change}_port {
    @th,16,8 set @nh,144,8 @th,24,8 set @nh,152,8 ${change} @ports { tcp dport }
    @th,16,8 set ${SYN_FILTER.port >> 8} @th,24,8 set ${SYN_FILTER.port & 0xff}
  }`

const leasedSet = (name: string, key: string, seconds: number) =>
  `set ${name} { typeof ${key}; flags dynamic, timeout; timeout ${seconds}s; size ${MAX_ELEMENTS}; }`

/**
 * Renders the input for `nft -f -`. The set holds the ports that accept plaintext, and the sidecar's own port as a
 * switch: without that port, the rules refuse nothing.
 */
export function renderSynFilterRules(proxyUser: string): string {
  const { add, remove, port, leaseSeconds } = SYN_FILTER
  const fromSidecar = `meta skuid ${proxyUser} meta l4proto tcp ct direction original`
  // After redirection, the destination port is the sidecar's, and conntrack has the one that the caller dialed.
  const toClosedPort = 'ct state new tcp dport @ports ct original proto-dst != @ports'
  const marked = `${SIDECAR_TTL - MAX_HOPS}-${SIDECAR_TTL}`
  return replacingTable(
    'inet hanse_syn_filter',
    `  ${leasedSet('ports', 'tcp dport', leaseSeconds)}
  ${changePortsChain('update')}
  ${changePortsChain('delete')}
  chain outbound {
    type filter hook output priority 0; policy accept;
    ${fromSidecar} ip daddr ${add}.0.0/16 tcp dport ${port} jump update_port
    ${fromSidecar} ip daddr ${remove}.0.0/16 tcp dport ${port} jump delete_port
    oifname "lo" accept
    ${fromSidecar} ip ttl set ${SIDECAR_TTL}
    ${fromSidecar} ip6 hoplimit set ${SIDECAR_TTL}
  }
  chain inbound {
    type filter hook input priority 0; policy accept;
    ip ttl ${marked} ${toClosedPort} reject with tcp reset
    ip6 hoplimit ${marked} ${toClosedPort} reject with tcp reset
  }`,
  )
}

/** Each IP family has a set of whole addresses, and one of single ports. */
const REFUSAL_SETS = ['ip', 'ip6'].flatMap((family) => {
  const [checked, dialed] = [`${family} daddr`, `ct original ${family} daddr`]
  return [
    { name: `${family}_addresses`, ports: `== ${REFUSALS.anyPort}`, checked, dialed },
    {
      name: `${family}_ports`,
      ports: `!= ${REFUSALS.anyPort}`,
      checked: `${checked} . tcp dport`,
      dialed: `${dialed} . ct original proto-dst`,
    },
  ]
})

/**
 * Renders the input for `nft -f -`. Envoy's checks never leave the pod. Only redirected connections are refused, so
 * the pod's exclusions apply.
 */
export function renderRefusalRules(proxyUser: string, outboundPort: number): string {
  const perSet = (rule: (set: (typeof REFUSAL_SETS)[number]) => string) => REFUSAL_SETS.map(rule).join('\n    ')
  const onCheck = (mark: number, change: 'update' | 'delete') => {
    const marked = `meta skuid ${proxyUser} meta priority 0:${mark}`
    return `${perSet(({ name, ports, checked }) => `${marked} tcp dport ${ports} ${change} @${name} { ${checked} }`)}
    ${marked} reject with tcp reset`
  }
  return replacingTable(
    'inet hanse_refusals',
    `  ${perSet(({ name, checked }) => leasedSet(name, checked, REFUSALS.leaseSeconds))}
  chain checks {
    type filter hook output priority -300; policy accept;
    tcp flags & (syn | ack) != syn accept
    ${onCheck(SOCKET_MARKS.refuse, 'update')}
    ${onCheck(SOCKET_MARKS.restore, 'delete')}
  }
  chain redirected {
    type filter hook input priority 0; policy accept;
    tcp flags & (syn | ack) != syn accept
    ${perSet(({ name, dialed }) => `tcp dport ${outboundPort} ${dialed} @${name} reject with tcp reset`)}
  }`,
  )
}
