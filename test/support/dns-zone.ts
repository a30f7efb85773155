/**
 * A name server for the hosts outside the mesh, whose records a test can change.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { isIPv6 } from 'node:net'

interface Query {
  readonly id: number
  readonly questions: readonly { readonly name: string; readonly type: string }[]
}
/** The package ships no type declarations. */
const dnsPacket: { encode(packet: object): Buffer; decode(message: Buffer): Query } = createRequire(import.meta.url)(
  'dns-packet',
)
const [RECURSION_AVAILABLE, NXDOMAIN] = [0x80, 3]

/** Serves `records`, an address by host name, over UDP. */
export async function serveZone(address: string, port: number, records: Readonly<Record<string, string>>) {
  const socket = createSocket('udp4', (message, from) => {
    const { id, questions } = dnsPacket.decode(message)
    const { name = '', type = '' } = questions[0] ?? {}
    const data = records[name.toLowerCase()]
    const answers = data && type === (isIPv6(data) ? 'AAAA' : 'A') ? [{ name, type, ttl: 1, data }] : []
    const flags = RECURSION_AVAILABLE | (data ? 0 : NXDOMAIN)
    socket.send(dnsPacket.encode({ type: 'response', id, flags, questions, answers }), from.port, from.address)
  })
  await once(socket.bind(port, address), 'listening')
  return socket
}
