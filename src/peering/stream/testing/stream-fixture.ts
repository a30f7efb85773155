/**
 * A real state with one peering, and a peer whose messages a test writes itself.
 */
import { readFileSync } from 'node:fs'
import { PassThrough } from 'node:stream'
import type { TestContext } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import {
  CARoot,
  encodePeerStreamMessage,
  PEER_RESOURCE_TYPE,
  PeerInstance,
  Peering,
  PeerService,
  PeerServiceList,
  PeerStreamMessage,
  PeerStreamRequest,
} from '#codec'
import { decodeEntryValue, normalizeEntry } from '#mesh'
import { type ReadTx, State, StoredRoots, type WriteTx } from '#state'
import { openMemoryStore } from '#store'
import type { ResourceType, Role } from '../protocol.ts'
import { runPeerStream } from '../run-stream.ts'

export const CLUSTER_IDS = {
  acceptor: '445f57eb-0081-2205-2d85-c0b9b092e474',
  dialer: '3bebbecc-e19e-a409-9d2c-2882a13b23b6',
}

interface Line {
  readonly call?: number
  readonly from?: Role
  readonly base64?: string
}

const lines: readonly Line[] = readFileSync(
  new URL('../../../../test/vectors/peering-stream.jsonl', import.meta.url),
  'utf8',
)
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line))

/** Returns one side's messages of the recorded stream, without `Open`. */
export const recorded = (role: Role): readonly Buffer[] =>
  lines
    .flatMap(({ call, from, base64 }) => (call === 3 && from === role && base64 ? [Buffer.from(base64, 'base64')] : []))
    .filter((bytes) => !PeerStreamMessage.decode(bytes).Open)

/** Returns the successive values of a resource. */
export const valuesOf = (messages: readonly Buffer[], id: string): readonly Buffer[] =>
  messages.flatMap((bytes) => {
    const { Resource } = PeerStreamMessage.decode(bytes)
    return Resource?.ID === id ? [Resource.Any.Value ?? Buffer.alloc(0)] : []
  })

export const requestsOf = (messages: readonly Buffer[]): readonly PeerStreamRequest[] =>
  messages.flatMap((bytes) => {
    const { Request } = PeerStreamMessage.decode(bytes)
    return Request ? [PeerStreamRequest.decode(Request)] : []
  })

export const instancesIn = (value: Buffer | undefined): readonly PeerInstance[] =>
  (PeerService.decode(value ?? Buffer.alloc(0)).Instances ?? []).map((each) => PeerInstance.decode(each))

export const putEntry = (tx: WriteTx, entry: unknown): boolean =>
  tx.putConfigEntry(normalizeEntry(decodeEntryValue(entry)))

export const putExports = (tx: WriteTx, peer: string, names: readonly string[]): boolean =>
  putEntry(tx, {
    Kind: 'exported-services',
    Name: 'default',
    Services: names.map((Name) => ({ Name, Consumers: [{ Peer: peer }] })),
  })

export const putRoots = (tx: WriteTx, role: Role, pems: readonly string[]): boolean =>
  tx.putCaRoots(
    StoredRoots.of({
      ClusterID: CLUSTER_IDS[role],
      Roots: pems.map((RootCert, at) => CARoot.of({ ID: `root-${at}`, RootCert })),
    }),
  )

/** Opens a datacenter that is named as the side with this role is in the recording. */
export async function openSide(t: TestContext, role: Role, serverAddress = '10.1.0.5:8443') {
  const engine = await openMemoryStore()
  const clock = new ManualClock()
  const [datacenter, peer] = role === 'acceptor' ? ['dc1', 'front'] : ['dc2', 'shop']
  const state = await State.open({ engine, clock, log: silentLogger, metrics: new Metrics(), datacenter })
  const dialing = { PeerID: '2a38b8f4-1b90-0a5f-1bee-926d179444d3', PeerServerAddresses: [serverAddress] }
  await state.write((tx) => [
    tx.putPeering(Peering.of({ ID: 'id', Name: peer, ...(role === 'dialer' && dialing) })),
    putRoots(tx, role, []),
  ])
  const stop = new AbortController()
  const runs: Promise<void>[] = []
  t.after(async () => {
    stop.abort()
    await Promise.all(runs)
    await state.close()
    await engine.close()
  })
  const read = <T>(query: (tx: ReadTx) => T) => state.read(query).value
  async function until<T>(query: (tx: ReadTx) => T): Promise<NonNullable<T>> {
    for (;;) {
      const { value, watch } = state.read(query)
      if (value) return value
      await new Promise<void>((resolve) => watch.onFire(resolve))
    }
  }
  function connect(deliver: (message: Buffer) => unknown = () => {}) {
    const incoming = new PassThrough({ objectMode: true })
    const sent: Buffer[] = []
    let onSent = () => {}
    let nonce = 0
    const send = async (message: Buffer) => {
      sent.push(message)
      onSent()
      await deliver(message)
    }
    const options = { peeringId: 'id', role, state, clock, logger: silentLogger, signal: stop.signal }
    const done = runPeerStream({
      ...options,
      connection: { incoming, send },
      serverAddresses: () => [serverAddress],
      refusingPeers: () => [],
    })
    runs.push(done)
    async function untilSent<T>(find: () => T): Promise<NonNullable<T>> {
      for (;;) {
        const found = find()
        if (found) return found
        await new Promise<void>((resolve) => (onSent = resolve))
      }
    }
    function push(type: ResourceType, ID: string, Value: Buffer): string {
      const [TypeURL, Nonce] = [PEER_RESOURCE_TYPE[type], `n${++nonce}`]
      incoming.write(
        encodePeerStreamMessage({ Resource: { Nonce, TypeURL, ID, Any: { TypeURL, Value }, Operation: 1 } }),
      )
      return Nonce
    }
    /** Sends a resource, and returns the reason for its rejection or an empty string. */
    async function offer(type: ResourceType, id: string, value: Buffer): Promise<string> {
      const [from, expected] = [sent.length, push(type, id, value)]
      const answer = await untilSent(() => requestsOf(sent.slice(from)).find(({ Nonce }) => Nonce === expected))
      return answer.Error?.Message ?? ''
    }
    const list = (Names: readonly string[]) => offer('serviceList', 'list', PeerServiceList.encode({ Names }))
    const subscribe = () => {
      for (const bytes of recorded('dialer').slice(0, 4)) incoming.write(bytes)
    }
    return { incoming, sent, done, untilSent, push, offer, list, subscribe }
  }
  const imported = (name: string) => (tx: ReadTx) => tx.importedServices.get(peer, name)
  return { state, clock, peer, read, until, connect, imported }
}
