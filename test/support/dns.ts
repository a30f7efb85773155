/**
 * Sends a DNS query over UDP to a server on loopback.
 */
import { createSocket } from 'node:dgram'
import { createRequire } from 'node:module'

interface Answer {
  readonly type: string
  readonly data: unknown
  /** In seconds. */
  readonly ttl: number
}
interface Packet {
  readonly answers?: readonly Answer[]
}
/** The package ships no type declarations. */
const dnsPacket: { encode(packet: object): Buffer; decode(message: Buffer): Packet } = createRequire(import.meta.url)(
  'dns-packet',
)

const TIMEOUT_MS = 5_000

/** Returns the data of all answer records of the requested type. @throws on timeout */
export async function askDns(port: number, name: string, type: 'A' | 'SRV'): Promise<readonly unknown[]> {
  return (await dnsAnswers(port, name, type)).map(({ data }) => data)
}

/** Returns all answer records of the requested type. @throws on timeout */
export function dnsAnswers(port: number, name: string, type: 'A' | 'SRV'): Promise<readonly Answer[]> {
  const socket = createSocket('udp4')
  const { promise, resolve, reject } = Promise.withResolvers<readonly Answer[]>()
  const timer = setTimeout(() => reject(new Error(`DNS query for "${name}" timed out`)), TIMEOUT_MS)
  socket.on('error', reject)
  socket.on('message', (message) => {
    const { answers = [] } = dnsPacket.decode(message)
    resolve(answers.filter((answer) => answer.type === type))
  })
  socket.send(dnsPacket.encode({ type: 'query', id: 1, questions: [{ type, name }] }), port, '127.0.0.1')
  return promise.finally(() => {
    clearTimeout(timer)
    socket.close()
  })
}
