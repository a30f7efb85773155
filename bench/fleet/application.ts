/**
 * The application of a real pod. It serves HTTP, and obeys two commands on its standard input: `call URL` calls
 * continuously, and `hold URL` opens a response stream. Each result is a line of output.
 */
import { createServer, get } from 'node:http'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'

const CALL_INTERVAL_MS = 25
const CALL_TIMEOUT_MS = 5_000
/** Every few calls use a new connection. */
const CALLS_PER_CONNECTION = 10

const print = (event: string, atMs = Date.now()) => void process.stdout.write(`${event} ${atMs}\n`)

async function call(url: string): Promise<void> {
  for (let count = 0; ; count++) {
    const startMs = Date.now()
    const headers = count % CALLS_PER_CONNECTION === 0 ? { connection: 'close' } : {}
    const status = await new Promise((resolve) => {
      const options = { headers, signal: AbortSignal.timeout(CALL_TIMEOUT_MS) }
      get(url, options, (response) => resolve(response.resume().statusCode)).on('error', resolve)
    })
    print(status === 200 ? 'succeeded' : 'failed', startMs)
    await setTimeout(CALL_INTERVAL_MS)
  }
}

function hold(url: string): void {
  get(`${url}/stream`, { agent: false }, (response) => {
    if (response.statusCode === 200) print('opened')
    response.resume().on('close', () => print('closed'))
  }).on('error', () => undefined)
}

createServer({ keepAliveTimeout: 0 }, ({ url }, response) =>
  url === '/stream' ? response.write('open') : response.end('ok'),
).listen(Number(process.argv[2]), () => print('listening'))

for await (const line of createInterface(process.stdin)) {
  const [command, url = ''] = line.split(' ')
  if (command === 'call') void call(url)
  else hold(url)
}
process.exit()
