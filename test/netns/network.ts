/**
 * Network namespaces for two datacenters, laid out so that servers of one cannot reach servers of the other.
 *
 *     dc1 server ── lan1 ── gateways of dc1 ── wan ── gateways of dc2 ── lan2 ── dc2 server
 *                                               │                         │
 *                                               └───────── egress ────────┘
 *
 * The bridges have their own namespace. Gateway hosts do not forward packets, so all traffic passes through the proxy. A
 * secondary's server must reach the primary's gateways before it has local gateways, as it would over the internet.
 * The egress router provides that path: it forwards only TCP to the gateway port, and the replies.
 *
 * Uses only iproute2: port-based routing rules replace a packet filter. Namespace names contain the PID.
 */
import { addNamespace, inside, ip, name, removeLeftBehind, removeNamespaces } from './namespaces.ts'

/** Gateway port in both networks, and the only port that the egress router forwards. */
export const GATEWAY_PORT = 8443

export const ADDRESS = {
  server1: '10.1.0.10',
  gateway1: { lan: '10.1.0.1', wan: '192.168.77.1' },
  otherGateway1: { lan: '10.1.0.2', wan: '192.168.77.2' },
  server2: '10.2.0.10',
  gateway2: { lan: '10.2.0.1', wan: '192.168.77.5' },
  otherGateway2: { lan: '10.2.0.2', wan: '192.168.77.6' },
  egress: { lan: '10.2.0.254', wan: '192.168.77.14' },
} as const

/** All WAN addresses. */
const WAN = '192.168.77.0/28'
const LAN2 = '10.2.0.0/24'

type Bridge = 'lan1' | 'lan2' | 'wan'

/** For each namespace, its bridges and its address on each. */
const PLACES = {
  server1: { lan1: ADDRESS.server1 },
  gateway1: { lan1: ADDRESS.gateway1.lan, wan: ADDRESS.gateway1.wan },
  gateway1b: { lan1: ADDRESS.otherGateway1.lan, wan: ADDRESS.otherGateway1.wan },
  server2: { lan2: ADDRESS.server2 },
  gateway2: { lan2: ADDRESS.gateway2.lan, wan: ADDRESS.gateway2.wan },
  gateway2b: { lan2: ADDRESS.otherGateway2.lan, wan: ADDRESS.otherGateway2.wan },
  egress: { lan2: ADDRESS.egress.lan, wan: ADDRESS.egress.wan },
} as const satisfies Record<string, Partial<Record<Bridge, string>>>

export type Place = keyof typeof PLACES
export const GATEWAYS: readonly Place[] = ['gateway1', 'gateway1b', 'gateway2', 'gateway2b']

/** The bridge side of a veth pair. Interface names are limited to 15 characters. */
const portOf = (place: string, bridge: Bridge): string => `${place}-${bridge}`
const lengthOf: Readonly<Record<Bridge, number>> = { lan1: 24, lan2: 24, wan: 28 }

export class Network {
  /** Removes the leftovers of killed runs and creates the network. */
  static make(): Network {
    removeLeftBehind()
    const network = new Network()
    try {
      network.#make()
      return network
    } catch (error) {
      network.remove()
      throw error
    }
  }

  #make(): void {
    addNamespace('net')
    const bridges: readonly Bridge[] = ['lan1', 'lan2', 'wan']
    ip('net', ...bridges.flatMap((bridge) => [`link add ${bridge} type bridge`, `link set ${bridge} up`]))
    for (const [place, at] of Object.entries(PLACES)) {
      addNamespace(place)
      ip(place, 'link set lo up')
      for (const bridge of bridges) {
        const address = (at as Partial<Record<Bridge, string>>)[bridge]
        if (address === undefined) continue
        const port = portOf(place, bridge)
        ip(
          'net',
          `link add ${port} type veth peer name ${bridge} netns ${name(place)}`,
          `link set ${port} master ${bridge} up`,
        )
        ip(place, `addr add ${address}/${lengthOf[bridge]} dev ${bridge}`, `link set ${bridge} up`)
      }
    }
    this.#openEgress()
  }

  /** Opens the path from dc2's server to the primary's gateways, only for TCP to the gateway port and its replies. */
  #openEgress(): void {
    ip('server2', `route add ${WAN} via ${ADDRESS.egress.lan}`)
    for (const place of ['gateway1', 'gateway1b']) ip(place, `route add ${LAN2} via ${ADDRESS.egress.wan}`)
    ip(
      'egress',
      // Table 100 has routes to both networks. Only traffic that matches the rules uses it; the rest is blackholed.
      `route add ${WAN} dev wan table 100`,
      `route add ${LAN2} dev lan2 table 100`,
      `rule add pref 10 iif lan2 to ${WAN} ipproto tcp dport ${GATEWAY_PORT} lookup 100`,
      `rule add pref 11 iif wan to ${LAN2} ipproto tcp sport ${GATEWAY_PORT} lookup 100`,
      'rule add pref 12 iif lan2 blackhole',
      'rule add pref 13 iif wan blackhole',
    )
    inside('egress', ['sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward'])
    // Reverse path filtering would use the same rules, which have no reverse route.
    inside('egress', ['sh', '-c', 'for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > "$f"; done'])
  }

  /** Returns the command prefix that runs a command in a namespace, with the same PID. */
  at(place: Place): readonly string[] {
    return ['ip', 'netns', 'exec', name(place)]
  }

  /** Takes the link of a namespace down or up. */
  cable(place: Place, bridge: Bridge, state: 'up' | 'down'): void {
    ip('net', `link set ${portOf(place, bridge)} ${state}`)
  }

  /** Returns the network stack counters of a namespace, such as "Ip.ForwDatagrams" → 3. */
  counters(place: Place): ReadonlyMap<string, number> {
    const lines = inside(place, ['cat', '/proc/net/snmp']).trim().split('\n')
    const counters = new Map<string, number>()
    for (let line = 0; line + 1 < lines.length; line += 2) {
      const [protocol = '', ...names] = lines[line]?.split(' ') ?? []
      const values = lines[line + 1]?.split(' ').slice(1) ?? []
      for (const [index, counter] of names.entries()) {
        counters.set(`${protocol.slice(0, -1)}.${counter}`, Number(values[index]))
      }
    }
    return counters
  }

  /** Returns the remote addresses of a namespace's TCP sockets, except its own addresses and loopback. */
  peers(place: Place): ReadonlySet<string> {
    const own: readonly string[] = ['127.0.0.1', '0.0.0.0', ...Object.values(PLACES[place])]
    const lines = inside(place, ['cat', '/proc/net/tcp']).trim().split('\n').slice(1)
    const remotes = lines.map((line) => hexAddress(line.trim().split(/\s+/)[2]?.split(':')[0] ?? ''))
    return new Set(remotes.filter((address) => !own.includes(address)))
  }

  /** Removes all namespaces of this process, in any state. */
  remove(): void {
    removeNamespaces([...Object.keys(PLACES), 'net'])
  }
}

/** "0A00010A" (host byte order, little endian) → "10.1.0.10". */
function hexAddress(hex: string): string {
  return [...Buffer.from(hex, 'hex')].reverse().join('.')
}
