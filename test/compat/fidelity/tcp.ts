/**
 * Exchanges with a `tcp` port: half-closes, large transfers to slow readers, resets, and peers that die.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { type Application, type Exchange, inProcess, LOOPBACK, type Observation } from './exchange.ts'
import { dieAfter, digest, LARGE, MIB, PAUSE_MS, rest } from './streams.ts'
import { scripted, serve, Wire } from './wire.ts'

const GREETING = '220 ready\r\n'
const greeter = createServer({ allowHalfOpen: true }, (socket) => {
  socket.write(GREETING)
  return serve(socket)
})
const application = inProcess('greeter', 'tcp', greeter)
const STOPPED: Application = { name: 'stopped', protocol: 'tcp', start: async () => {} }

/** One end's part. `peer` is the other end, which lets a part wait for what has happened there. */
type Part = (wire: Wire, peer: Wire) => Promise<Observation | undefined>

/** Returns a `run` that starts both parts once the client has the greeting, and the application its first lines. */
const between =
  (client: Part, app: Part, line = 'HELLO') =>
  (port: number): Promise<Observation> => {
    const [calling, serving] = [Promise.withResolvers<Wire>(), Promise.withResolvers<Wire>()]
    return scripted(
      async ({ open, head }) => {
        const wire = open()
        await wire.send(head(line))
        await wire.bytes(GREETING.length)
        calling.resolve(wire)
        return (await client(wire, await serving.promise)) ?? {}
      },
      async (wire, head) => {
        serving.resolve(wire)
        return { line: head.line, ...(await app(wire, await calling.promise)) }
      },
    )(port)
  }

type Details = Omit<Exchange, 'name' | 'application' | 'run'>
const ofApplication = (fields: object) =>
  Object.fromEntries(Object.entries(fields).map(([key, value]) => [`app ${key}`, value]))

/** Returns an exchange for each direction. In the details, the field `sender` is the sender's, and the others the receiver's. */
function bothWays(name: string, sender: Part, receiver: Part, details: Details): Exchange[] {
  const seenBy = (isApplication: boolean) => (fields: object) => {
    const { sender, ...own } = fields as Observation
    const other = sender === undefined ? {} : { sender }
    return isApplication ? { ...ofApplication(own), ...other } : { ...own, ...ofApplication(other) }
  }
  return [false, true].map((isUpload) => ({
    ...details,
    name: `TCP, from the ${isUpload ? 'client' : 'application'}: ${name}`,
    application,
    run: isUpload ? between(sender, receiver) : between(receiver, sender),
    shows: seenBy(isUpload)(details.shows),
    differs: details.differs?.map((each) => ({ ...each, sees: seenBy(isUpload)(each.sees) })),
  }))
}

const readAll: Part = async (wire) => ({ got: await rest(wire), ending: wire.ending })
const readLate =
  (pauseMs: number): Part =>
  async (wire) => ({ got: digest(await rest(await setTimeout(pauseMs, wire))), ending: wire.ending })
const sendAndClose =
  (payload: string): Part =>
  async (wire) => {
    await wire.send(payload)
    wire.socket.destroy()
    return {}
  }

/** Reads until the sender's kernel has taken the last byte, pauses, and reads the rest. */
const readWithPause =
  (pauseMs: number): Part =>
  async (wire, peer) => {
    let got = ''
    while (!peer.socket.destroyed && !wire.ending) got += await setTimeout(5, await wire.bytes(MIB / 8))
    await setTimeout(pauseMs)
    return { got: digest(got + (await rest(wire))), ending: wire.ending }
  }
const afterHalfClose =
  (part: Part): Part =>
  async (wire, peer) => {
    await rest(wire)
    return part(wire, peer)
  }
const halfClosed =
  (part: Part): Part =>
  (wire, peer) => {
    wire.socket.end()
    return part(wire, peer)
  }
const sendAndRead: Part = async (wire) => {
  const sent = wire.send(LARGE).then(() => wire.socket.end())
  const [got] = await Promise.all([rest(wire), sent])
  return { got: digest(got), ending: wire.ending }
}
/** Sends and reads at once, but half-closes only when it has read everything. */
const readAndSend: Part = async (wire) => {
  const [got] = await Promise.all([rest(wire), wire.send(LARGE)])
  wire.socket.end()
  return { got: digest(got), ending: wire.ending }
}
const WHOLE = { got: digest(LARGE), ending: 'close' }

/** Writes until a write fails. */
async function flood(wire: Wire): Promise<Observation> {
  for (let count = 0; count < 10; count++) if (!(await wire.send(LARGE))) return { sender: 'fails' }
  return { sender: 'never fails' }
}

/** Runs Python with the connection as `s`. */
async function python({ socket }: Wire, code: string): Promise<string> {
  const script = `import socket\ns = socket.socket(fileno=0)\ns.setblocking(True)\n${code}`
  const child = spawn('python3', ['-I', '-S', '-c', script], { stdio: [socket, 'pipe', 'inherit'] })
  socket.destroy()
  return text(child.stdout!)
}

async function connected(port: number, part: (wire: Wire) => Promise<Observation>): Promise<Observation> {
  const wire = new Wire(connect({ port, host: LOOPBACK, allowHalfOpen: true }))
  return part(wire).finally(() => wire.socket.destroy())
}

export const TCP_EXCHANGES: readonly Exchange[] = [
  {
    name: 'TCP: the application speaks first',
    application,
    run: (port) => connected(port, async (wire) => ({ got: await wire.bytes(GREETING.length) })),
    shows: { got: GREETING },
  },
  {
    name: 'TCP: the client half-closes without a byte',
    application,
    run: (port) =>
      connected(port, async (wire) => {
        wire.socket.end()
        return { got: await rest(wire), ending: wire.ending }
      }),
    shows: { got: GREETING, ending: 'close' },
  },
  {
    name: 'TCP: the client sends and half-closes before the application has accepted',
    application,
    run: scripted(
      async ({ open, head }) => {
        const wire = open()
        wire.socket.end(`${head('HELLO')}question`)
        return { got: await rest(wire), ending: wire.ending }
      },
      async (wire) => void wire.socket.end(await rest(wire)),
    ),
    shows: { got: `${GREETING}question`, ending: 'close' },
  },
  ...Object.entries({ TLS: '\x16\x03\x01\x02\x00\x01', 'the PROXY protocol': 'PROXY TCP4 ::1 ::1 1 2' }).map(
    ([name, line]): Exchange => ({
      name: `TCP: the first bytes look like ${name}`,
      application,
      run: between(readAll, async (wire) => void wire.socket.end(), line),
      shows: { 'app line': line },
    }),
  ),
  {
    name: 'TCP: both ends send at once',
    application,
    run: between(sendAndRead, readAndSend),
    shows: { ...WHOLE, ...ofApplication(WHOLE) },
  },
  {
    name: 'TCP: both ends send at once, and the application half-closes before it has read everything',
    application,
    run: between(sendAndRead, sendAndRead),
    shows: { ...WHOLE, ...ofApplication(WHOLE) },
    differs: [{ row: 'tcpStalledUpload', sees: { 'app got': /^\d+ bytes/ }, isOptional: true }],
  },
  {
    name: 'TCP: nothing listens',
    application: STOPPED,
    run: (port) =>
      connected(port, async (wire) => {
        const connects = await once(wire.socket, 'connect').then(Boolean, () => false)
        return { connects, got: await rest(wire), ending: wire.ending }
      }),
    shows: { connects: false, got: '' },
    differs: [{ row: 'tcpEndsAtProxy', sees: { connects: true, ending: 'close' } }],
  },
  {
    name: "TCP: the client's port",
    application,
    run: between(
      async ({ socket }, peer) => ({ isSeen: socket.localPort === peer.socket.remotePort }),
      async () => ({}),
    ),
    shows: { isSeen: true },
    differs: [{ row: 'tcpEndsAtProxy', sees: { isSeen: false } }],
  },
  ...bothWays(
    'data long after the other end has half-closed',
    afterHalfClose(async (wire) => {
      await setTimeout(PAUSE_MS)
      await wire.send('late')
      wire.socket.end()
      return {}
    }),
    halfClosed(readAll),
    { shows: { got: 'late', ending: 'close' } },
  ),
  ...bothWays('a reader pauses after the sender has closed', sendAndClose(LARGE), readWithPause(PAUSE_MS), {
    shows: WHOLE,
  }),
  ...bothWays('a reader pauses for 30 s after the sender has closed', sendAndClose(LARGE), readWithPause(30_000), {
    shows: WHOLE,
    isLong: true,
  }),
  // For some sizes, the end is in the kernel's buffer when a proxy closes its socket.
  ...[6, 8, 10].flatMap((size): Exchange[] => {
    const payload = LARGE.slice(0, size * MIB)
    const [download, upload] = bothWays(
      `a reader half-closes, and pauses for 7 s before ${size} MiB`,
      afterHalfClose(sendAndClose(payload)),
      halfClosed(readLate(7_000)),
      { shows: { got: digest(payload), ending: 'close' }, isLong: true },
    )
    const sees = { 'app got': /^\d+ bytes/ }
    return [download!, { ...upload!, differs: [{ row: 'tcpStalledUpload', sees, isOptional: true }] }]
  }),
  ...bothWays('a reader stalls the sender for 30 s', sendAndClose(LARGE), readLate(30_000), {
    shows: WHOLE,
    isLong: true,
  }),
  ...bothWays(
    'a reset in the middle of a transfer',
    async (wire) => {
      await wire.send('half')
      await wire.bytes('ok'.length)
      wire.socket.resetAndDestroy()
      return {}
    },
    async (wire) => {
      const got = await wire.bytes('half'.length)
      await wire.send('ok')
      return { got: got + (await rest(wire)), ending: wire.ending }
    },
    { shows: { got: 'half', ending: 'reset' }, differs: [{ row: 'tcpReset', sees: { ending: 'close' } }] },
  ),
  ...bothWays(
    'the bytes just before a reset',
    async (wire) => {
      await wire.send('last words')
      wire.socket.resetAndDestroy()
      return {}
    },
    // Node.js may report a reset that arrives together with data as a close.
    async (wire) => ({ got: await rest(wire) }),
    { shows: { got: 'last words' } },
  ),
  ...bothWays(
    'the bytes just before a close with unread data',
    async (wire) => {
      await python(wire, "s.sendall(b'?'); s.recv(1, socket.MSG_PEEK); s.sendall(b'refused')")
      return {}
    },
    async (wire) => {
      await wire.bytes(1)
      await wire.send('unwanted')
      return { got: await rest(wire) }
    },
    { shows: { got: 'refused' } },
  ),
  ...bothWays(
    'writes to a peer that has closed',
    flood,
    async (wire) => {
      await wire.bytes(MIB)
      wire.socket.destroy()
      return {}
    },
    { shows: { sender: 'fails' } },
  ),
  ...bothWays('the sender dies', async (wire) => void (await dieAfter(wire, 'half')), readAll, {
    shows: { got: 'half', ending: 'close' },
  }),
  ...bothWays(
    'urgent data',
    async (wire) => {
      await python(wire, "s.recv(1); s.sendall(b'a'); s.send(b'!', socket.MSG_OOB); s.sendall(b'b')")
      return {}
    },
    async (wire) => {
      const inline = 's.setsockopt(socket.SOL_SOCKET, socket.SO_OOBINLINE, 1)'
      return { got: await python(wire, `${inline}; s.sendall(b'?'); print(s.makefile().read(), end='')`) }
    },
    { shows: { got: 'a!b' }, differs: [{ row: 'tcpUrgentData', sees: { got: 'ab' } }] },
  ),
]
