/**
 * Makes a call of `hanse k8s verify` from inside its pod, and compares the result with the expected one.
 */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { errorMessageOf, parseHostPort, SIDECAR_PORTS, sleep, systemClock, systemRandom } from '#base'
import { type TestCall, TestCallResult } from '#client'
import { echoBytes, openConnection } from './exchange.ts'
import { observeCall } from './probe-call.ts'
import { CALLER_HEADER, RESPONDER_HEADER } from './test-application.ts'
import { envoyWitness } from './witness.ts'

const RETRY_INTERVAL_MS = 500
const MAX_BYTES = 16 * 1024 * 1024

/** Repeats a call until it has the expected result, or its time is over. */
export async function runTestCall(call: TestCall, signal: AbortSignal): Promise<TestCallResult> {
  const endMs = systemClock.nowMs() + call.RetryMs
  for (let inARow = 0; ;) {
    const result = await (call.Kind === 'echo' ? echo(call, signal) : request(call, signal))
    inARow = result.IsExpected ? inARow + 1 : 0
    const isFinal = result.IsExpected ? inARow >= call.Count : result.Step === 'idle' || systemClock.nowMs() >= endMs
    if (isFinal) return result
    if (!result.IsExpected) await sleep(systemClock, RETRY_INTERVAL_MS, signal)
  }
}

async function request(call: TestCall, signal: AbortSignal): Promise<TestCallResult> {
  const targets = call.Services.map((Service) => ({ Service, Datacenter: call.Datacenter }))
  const witness =
    targets.length > 0 ? await envoyWitness(`127.0.0.1:${SIDECAR_PORTS.admin}`, targets, signal) : undefined
  const probed = { address: call.Address, isListener: false, isHttp: true, path: '/', headers: {}, witness }
  const { hops, answer } = await observeCall(probed, signal)
  const response = answer?.kind === 'response' ? answer : undefined
  const Responder = String(response?.headers[RESPONDER_HEADER] ?? '')
  const withoutMtls =
    witness && Responder ? hops.find(({ Name, State }) => Name === 'mtls' && State !== 'works') : undefined
  const { Name: Step = '', Text = '' } = withoutMtls ?? hops.at(-1) ?? {}
  // A timeout or a 503 is a failure of something else, and proves no deny.
  const isDenied =
    response?.status === 403 || answer?.kind === 'closed' || (Step === 'connect' && /refused|reset/i.test(Text))
  return TestCallResult.of({
    IsExpected: call.Kind === 'denied' ? isDenied : Responder === call.Responder && !withoutMtls,
    Step,
    Text: Responder && !withoutMtls ? `${Responder} responded` : Text.replace(/^live: /, ''),
    Responder,
    Caller: String(response?.headers[CALLER_HEADER] ?? ''),
  })
}

async function echo({ Address, Bytes, IdleMs }: TestCall, signal: AbortSignal): Promise<TestCallResult> {
  const payload = Buffer.from(systemRandom.bytes(Math.min(Bytes, MAX_BYTES)))
  let Step = 'connect'
  let socket: Socket | undefined
  try {
    const at = parseHostPort(Address)
    if (!at) throw new Error(`the address ${JSON.stringify(Address)} is not host:port`)
    socket = await openConnection(at, signal)
    // A sidecar accepts every connection, so only a byte that comes back shows that there is one.
    await echoBytes(socket, payload.subarray(0, 1), signal)
    Step = IdleMs > 0 ? 'idle' : 'transfer'
    if (IdleMs > 0) await holdOpen(socket, IdleMs, signal)
    await echoBytes(socket, payload, signal)
    return TestCallResult.of({ IsExpected: true, Step })
  } catch (error) {
    signal.throwIfAborted()
    return TestCallResult.of({ Step, Text: errorMessageOf(error) })
  } finally {
    socket?.destroy()
  }
}

/** @throws if the connection closes first */
async function holdOpen(socket: Socket, idleMs: number, signal: AbortSignal): Promise<void> {
  const startMs = systemClock.nowMs()
  await once(socket, 'close', { signal: AbortSignal.any([signal, AbortSignal.timeout(idleMs)]) }).catch(() => {})
  if (socket.destroyed)
    throw new Error(
      `the connection was closed after ${Math.round((systemClock.nowMs() - startMs) / 1_000)} s without data`,
    )
}
