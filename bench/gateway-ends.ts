/**
 * The two ends of connections through a gateway, each a process of its own, so that nothing but the gateway counts: `server` answers
 * a ClientHello as a TLS server would, in length, and then sends back all that it gets; `client` is told by messages what to send.
 *
 * Behind the ClientHello bytes only look like TLS: gateways do not read them.
 */
import { randomFillSync } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import { connect as connectTls } from 'node:tls'

/** What a client is to do; it answers with how many connections it made, or how many bytes went through, there and back together. */
export type Order = { readonly port: number; readonly servername: string } & (
  | { readonly kind: 'connections'; readonly count: number }
  | { readonly kind: 'bytes'; readonly count: number }
)

const LOOPBACK = '127.0.0.1'
/** The first flight of a server with a chain of two certificates, and what a client with a certificate answers. */
const SERVER_FLIGHT = Buffer.alloc(2_500, 's')
const CLIENT_FLIGHT = Buffer.alloc(1_500, 'c')
/** Where the random bytes of a hello begin: after the headers of record and message, and the version. */
const RANDOM_AT = 5 + 4 + 2
const RANDOM_BYTES = 32
/** Clients that connect at a time, and connections that carry bytes. */
const CONNECTING = 16
const CARRYING = 8
const CHUNK = Buffer.alloc(64 * 1024, 'b')
/** What one connection has under way at most. */
const WINDOW_BYTES = 16 * CHUNK.length

/** What a TLS client says first. */
async function recordedHello(servername: string): Promise<Buffer> {
  const [inside, outside] = duplexPair()
  const client = connectTls({ socket: inside, servername })
  const [hello]: Buffer[] = await once(outside, 'data')
  client.destroy()
  if (!hello) throw new Error('the client said nothing')
  return hello
}

/** Connects and shakes hands. */
async function shaken(port: number, hello: Buffer): Promise<Socket> {
  const own = Buffer.from(hello)
  randomFillSync(own, RANDOM_AT, RANDOM_BYTES)
  const socket = connect({ port, host: LOOPBACK, noDelay: true })
  socket.write(own)
  await received(socket, SERVER_FLIGHT.length)
  socket.write(CLIENT_FLIGHT)
  await received(socket, CLIENT_FLIGHT.length)
  return socket
}

function received(socket: Socket, bytes: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const onClose = () => reject(new Error(`closed with ${bytes} bytes missing`))
    const onData = (chunk: Buffer) => {
      bytes -= chunk.length
      if (bytes > 0) return
      socket.off('data', onData)
      socket.off('close', onClose)
      resolve()
    }
    socket.on('data', onData)
    socket.on('close', onClose)
  })
}

async function carry(socket: Socket, bytes: number): Promise<void> {
  let sent = 0
  let back = 0
  const send = () => {
    for (; sent < bytes && sent - back < WINDOW_BYTES; sent += CHUNK.length) socket.write(CHUNK)
  }
  socket.on('data', (chunk) => {
    back += chunk.length
    send()
  })
  const done = received(socket, bytes)
  send()
  await done
}

async function follow({ port, servername, kind, count }: Order): Promise<number> {
  const hello = await recordedHello(servername)
  if (kind === 'bytes') {
    const each = Math.ceil(count / 2 / CARRYING / CHUNK.length) * CHUNK.length
    await Promise.all(
      Array.from({ length: CARRYING }, async () => {
        const socket = await shaken(port, hello)
        await carry(socket, each)
        socket.destroy()
      }),
    )
    return 2 * CARRYING * each
  }
  let made = 0
  await Promise.all(
    Array.from({ length: CONNECTING }, async () => {
      while (made < count) {
        made++
        const socket = await shaken(port, hello)
        socket.end()
        await once(socket, 'close')
      }
    }),
  )
  return made
}

function serve(): void {
  const server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {})
    socket.once('data', () => {
      socket.write(SERVER_FLIGHT)
      socket.pipe(socket)
    })
  })
  server.listen(0, LOOPBACK, () => {
    const address = server.address()
    process.send?.(typeof address === 'object' ? address?.port : 0)
  })
}

if (process.argv[2] === 'server') serve()
else {
  process.on('message', async (order: Order) => process.send?.(await follow(order)))
  process.send?.(0)
}
