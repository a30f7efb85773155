/**
 * A load generator that runs in a pod. It sends requests to a datacenter's API Service and counts failures, without
 * retrying them. It exits when the key `load/end` exists, and prints its results as JSON.
 *
 * It must be self-contained, because the pod has only Node and this file.
 */
import { readFileSync } from 'node:fs'
import { Agent, request } from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'

const { LOAD_HOST = '', LOAD_DATACENTER = '', LOAD_OTHER = '', LOAD_TOKEN = '' } = process.env
const PAUSE_MS = 20
/** A slower response counts as a failure. */
const ANSWER_MS = 30_000
const ca = readFileSync('/load/ca/tls.crt')

interface Seen {
  requests: number
  slowestMs: number
  failures: string[]
}

const seen: Record<string, Seen> = {}
let over = false

function ask(method: string, path: string, agent: Agent | false, body = ''): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const headers = { 'X-Consul-Token': LOAD_TOKEN, 'Content-Length': Buffer.byteLength(body) }
    const signal = AbortSignal.timeout(ANSWER_MS)
    const servername = `server.${LOAD_DATACENTER}.consul`
    const sent = request({ host: LOAD_HOST, path, method, headers, agent, ca, servername, signal }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('error', reject)
      response.on('end', () =>
        resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString('utf8') }),
      )
    })
    sent.on('error', (error: NodeJS.ErrnoException) => {
      // A server may close a keep-alive connection while a request is being written. Clients should then resend it (RFC
      // 9110 §9.2.2), which Node does not do automatically.
      if (method === 'GET' && sent.reusedSocket && error.code === 'ECONNRESET') resolve(ask(method, path, agent))
      else reject(error)
    })
    sent.end(body)
  })
}

/** Sends a request, and verifies the response. */
async function count(
  what: string,
  question: Promise<{ status: number; text: string }>,
  isRight: (text: string) => boolean,
) {
  seen[what] ??= { requests: 0, slowestMs: 0, failures: [] }
  const startedMs = performance.now()
  const at = new Date().toISOString().slice(11, 23)
  seen[what].requests++
  try {
    const { status, text } = await question
    if (status !== 200 || !isRight(text)) throw new Error(`${status} ${text.slice(0, 200)}`)
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    seen[what].failures.push(`${at} after ${Math.round(performance.now() - startedMs)} ms: ${code} ${message}`)
  }
  seen[what].slowestMs = Math.max(seen[what].slowestMs, Math.round(performance.now() - startedMs))
}

async function client(name: string, agent: Agent | false): Promise<void> {
  for (let round = 0; !over; round++) {
    const value = `${name} ${round}`
    await count(
      `write, ${name}`,
      ask('PUT', `/v1/kv/load/${encodeURIComponent(name)}`, agent, value),
      (text) => text.trim() === 'true',
    )
    await count(
      `read, ${name}`,
      ask('GET', `/v1/kv/load/${encodeURIComponent(name)}?raw&consistent`, agent),
      (text) => text === value,
    )
    const services = ask('GET', `/v1/catalog/services?dc=${LOAD_OTHER}`, agent)
    await count(`read of ${LOAD_OTHER}, ${name}`, services, (text) => text.includes('mesh-gateway'))
    await delay(PAUSE_MS)
  }
}

async function untilEnd(): Promise<void> {
  while (!over) {
    await delay(500)
    const end = await ask('GET', '/v1/kv/load/end', false).catch(() => undefined)
    over = end?.status === 200
  }
}

await Promise.all([
  untilEnd(),
  client('new connections', false),
  client('a kept connection', new Agent({ keepAlive: true, maxSockets: 1 })),
])
process.stdout.write(`${JSON.stringify(seen)}\n`)
