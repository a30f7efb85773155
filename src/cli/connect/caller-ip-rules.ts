/**
 * Renders the nftables rules with which an application sees its callers' addresses. Envoy dials the caller's IP at the
 * application's port, and the rules turn that into a connection from the caller's IP to the pod.
 * See docs/decisions/0039-transparency.md.
 */
import { isIPv6 } from 'node:net'
import { CALLER_IP_SOURCES, SOCKET_MARKS } from '#base'
import { replacingTable } from './redirect-rules.ts'

/** Linux resets a SYN to a closed port only if its route is local, which that of a socket bound to `lo` is not. */
const CLOSED_PORTS = `
    tcp flags & (syn | ack) != syn accept
    socket transparent 0 accept
    socket transparent 1 accept
    ct original ip saddr ${CALLER_IP_SOURCES.ip} reject with tcp reset`

/** Renders the input for `nft -f -`, with a table for each IP family of the pod. */
export const renderCallerIpRules = (proxyUser: string, podIPs: readonly string[]): string =>
  podIPs.map((podIP) => tableOf(proxyUser, podIP)).join('')

/**
 * The application's socket has the caller's real address. If conntrack forgets the connection, only the two guards keep
 * the application's replies from going there in plaintext. They leave the ports alone that Envoy never dialed.
 */
function tableOf(proxyUser: string, podIP: string): string {
  const family = isIPv6(podIP) ? 'ip6' : 'ip'
  const marked = `meta skuid ${proxyUser} meta priority 0:${SOCKET_MARKS.callerIP} ${family} saddr ${CALLER_IP_SOURCES[family]}`
  return replacingTable(
    `${family} hanse_caller_ip`,
    `  set ports { typeof tcp dport; flags dynamic; size 65536; }
  chain destination {
    type nat hook output priority -110; policy accept;
    ${marked} add @ports { tcp dport } dnat to ${podIP}
  }
  chain source {
    type nat hook postrouting priority 90; policy accept;
    ${marked} snat to ct original ${family} daddr
  }
  chain guard_input {
    type filter hook input priority 0; policy accept;
    ct state != new accept
    iifname != "lo" tcp dport @ports tcp flags & (syn | rst) == 0 reject with tcp reset${family === 'ip' ? CLOSED_PORTS : ''}
  }
  chain guard_output {
    type filter hook output priority 0; policy accept;
    ct state established,related accept
    oifname "lo" accept
    tcp sport @ports tcp flags & (syn | rst) == 0 ct state new reject with tcp reset
    tcp sport @ports tcp flags & (ack | rst) == ack drop
    ${family} saddr ${CALLER_IP_SOURCES[family]} ct state invalid drop
  }`,
  )
}
