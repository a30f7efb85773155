/**
 * Client and server for connections through a gateway, each in a separate process so that only the gateway is measured.
 * `server` replies to a ClientHello with as many bytes as a TLS server would, and then echoes all input; `client` takes
 * its commands over IPC.
 *
 * Only the ClientHello is real TLS: gateways do not read the bytes that follow it.
 */
import { randomFillSync } from 'node:crypto'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import { connect as connectTls } from 'node:tls'

/**
 * Command for the client. The reply is the number of connections made, or the bytes transferred in both directions
 * together.
 */
export type Order = { readonly port: number; readonly servername: string } & (
  | { readonly kind: 'connections'; readonly count: number }
  | { readonly kind: 'hold'; readonly count: number }
  | { readonly kind: 'bytes'; readonly count: number }
)

const LOOPBACK = '127.0.0.1'
/**
 * Sizes of the first flight of a server with a two-certificate chain, and of the reply of a client with a certificate.
 */
const SERVER_FLIGHT = Buffer.alloc(2_500, 's')
const CLIENT_FLIGHT = Buffer.alloc(1_500, 'c')
/** Offset of the random bytes in a ClientHello: after the record header, the message header and the version. */
const RANDOM_AT = 5 + 4 + 2
const RANDOM_BYTES = 32
/** Number of concurrent connection attempts, and of connections that transfer data. */
const CONNECTING = 16
const CARRYING = 8
const CHUNK = Buffer.alloc(64 * 1024, 'b')
/** Maximum bytes in flight per connection. */
const WINDOW_BYTES = 16 * CHUNK.length

/** Captures the ClientHello of a real TLS client. */
async function recordedHello(servername: string): Promise<Buffer> {
  const [inside, outside] = duplexPair()
  const client = connectTls({ socket: inside, servername })
  const [hello]: Buffer[] = await once(outside, 'data')
  client.destroy()
  if (!hello) throw new Error('the TLS client sent no ClientHello')
  return hello
}

/** Connects and performs the simulated handshake. */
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

/** Opens connections and leaves them open. Once all are open, each carries data, which proves that it still works. */
async function hold(port: number, hello: Buffer, count: number): Promise<number> {
  const shares = await Promise.all(
    Array.from({ length: CONNECTING }, async (_, first) => {
      const sockets: Socket[] = []
      for (let index = first; index < count; index += CONNECTING) sockets.push(await shaken(port, hello))
      return sockets
    }),
  )
  await Promise.all(
    shares.map(async (sockets) => {
      for (const socket of sockets) if (!socket.destroyed) await carry(socket, CHUNK.length)
    }),
  )
  return shares.flat().filter(({ destroyed }) => !destroyed).length
}

async function follow({ port, servername, kind, count }: Order): Promise<number> {
  const hello = await recordedHello(servername)
  if (kind === 'hold') return hold(port, hello, count)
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
