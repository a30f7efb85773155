/**
 * A DNS server on loopback for test-only names whose addresses can change.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createRequire } from 'node:module'

const dns: {
  decode(message: Buffer): { readonly id: number; readonly questions: readonly { name: string; type: string }[] }
  encode(packet: object): Buffer
} = createRequire(import.meta.url)('dns-packet')

const LOOPBACK = '127.0.0.1'
/** Short, because a test may change a name's addresses at any time. */
const TTL_SECONDS = 1

/** A running DNS server and its mutable map of names to addresses. */
export interface Names {
  readonly port: number
  readonly addresses: Map<string, readonly string[]>
  close(): void
}

/** Serves DNS on a free port until closed. Unknown names get NXDOMAIN. */
export async function serveNames(): Promise<Names> {
  const addresses = new Map<string, readonly string[]>()
  const socket = createSocket('udp4')
  socket.on('message', (message, from) => {
    const { id, questions } = dns.decode(message)
    const [{ name, type } = { name: '', type: '' }] = questions
    const known = addresses.get(name.toLowerCase())
    const answers = type === 'A' ? (known ?? []).map((data) => ({ name, type, ttl: TTL_SECONDS, data })) : []
    const NO_SUCH_NAME = 3
    const answer = dns.encode({ id, type: 'response', flags: known ? 0 : NO_SUCH_NAME, questions, answers })
    socket.send(answer, from.port, from.address)
  })
  socket.bind(0, LOOPBACK)
  await once(socket, 'listening')
  return { port: socket.address().port, addresses, close: () => socket.close() }
}
