/**
 * The leader's work for peerings: it accepts and dials their streams, and removes the imports of those that have ended.
 */
import { startReconcileLoop, watchState } from '#federation'
import type { ReadTx, State } from '#state'
import type { PeeringAcceptor } from './acceptor.ts'
import { keepStreamOpen } from './dialer.ts'
import type { PeeringDependencies } from './peer-call.ts'

const REMOVALS_PER_WRITE = 50

const livePeerings = (tx: ReadTx) => tx.peerings.all().filter(({ IsTerminated }) => !IsTerminated)

/** Returns the stream secret of each established peering that this datacenter dials, by ID. */
const dialedPeerings = (tx: ReadTx): ReadonlyMap<string, string> =>
  new Map(
    livePeerings(tx).flatMap(({ ID }) => {
      const secret = tx.peerings.secretsOf(ID)?.StreamSecret
      return secret ? [[ID, secret] as const] : []
    }),
  )

function orphanedImports(tx: ReadTx) {
  const live = new Set(livePeerings(tx).map(({ ID }) => ID))
  return tx.importedServices.stored().filter(({ PeeringID }) => !live.has(PeeringID))
}

async function removeOrphanedImports(state: State, signal: AbortSignal): Promise<void> {
  const orphans = state.readUntracked(orphanedImports)
  for (let start = 0; start < orphans.length && !signal.aborted; start += REMOVALS_PER_WRITE) {
    const batch = orphans.slice(start, start + REMOVALS_PER_WRITE)
    await state.write((tx) => batch.map(({ PeeringID, Name }) => tx.deleteImportedService(PeeringID, Name)))
  }
}

/** The previous leader may have failed with open streams. */
async function markStreamsClosed(state: State): Promise<void> {
  for (const { ID } of state.readUntracked(livePeerings)) {
    await state.write((tx) => {
      const stream = tx.peerings.streamOf(ID)
      if (stream?.IsOpen) tx.putPeeringStream({ ...stream, IsOpen: false, Generation: stream.Generation + 1 })
    })
  }
}

interface RunningDialer {
  readonly secret: string
  readonly stop: AbortController
  readonly ended: Promise<void>
}

/** Starts the leader task. @returns a function that stops it */
export async function leadPeerings(
  acceptor: PeeringAcceptor,
  leading: AbortSignal,
  dependencies: PeeringDependencies,
): Promise<() => Promise<void>> {
  const { state } = dependencies
  await markStreamsClosed(state)
  const stopped = new AbortController()
  const signal = AbortSignal.any([leading, stopped.signal])
  const acceptedEnded = acceptor.lead(signal)
  const removeOrphans = () => removeOrphanedImports(state, signal)
  const cleanUp = startReconcileLoop('remove the imports of ended peerings', signal, removeOrphans, dependencies)
  const dialers = new Map<string, RunningDialer>()
  const start = (id: string, secret: string) => {
    const stop = new AbortController()
    const run = () => keepStreamOpen(id, AbortSignal.any([signal, stop.signal]), dependencies)
    const ended = (dialers.get(id)?.ended ?? Promise.resolve()).then(run).then(() => {
      if (dialers.get(id)?.stop === stop) dialers.delete(id)
    })
    dialers.set(id, { secret, stop, ended })
  }
  const stopWatching = watchState(state, dialedPeerings, (wanted) => {
    for (const [id, { secret, stop }] of dialers) if (wanted.get(id) !== secret) stop.abort()
    for (const [id, secret] of wanted) if (dialers.get(id)?.stop.signal.aborted !== false) start(id, secret)
    cleanUp()
  })
  return async () => {
    stopped.abort()
    stopWatching()
    await Promise.all([acceptedEnded(), ...[...dialers.values()].map(({ ended }) => ended)])
  }
}
