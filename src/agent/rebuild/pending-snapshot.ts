/**
 * Loads the snapshot that `hanse snapshot rebuild` has left in the data directory, before the server serves anything.
 */

import { createReadStream, existsSync, rmSync, writeFileSync } from 'node:fs'
import type { Logger } from '#base'
import { RESTORED_TRUST, restoredTrustMarker } from '#ca'
import { type RestoreSite, readVirtualIpPool, receiveSnapshot, skipVirtualIps } from '#endpoints'
import { recordTypeOfKey, SpoolFile } from '#snapshot'
import type { State } from '#state'
import { STORE_META_PREFIX, type StoreEngine, storeError } from '#store'
import { pendingSnapshotPath } from '../store/data-kinds.ts'

interface Target {
  readonly datacenter: string
  readonly site: Omit<RestoreSite, 'datacenter'>
  readonly dataDir: string
  readonly engine: StoreEngine
  readonly state: State
  readonly log: Logger
}

/**
 * Loads the pending snapshot, if there is one and the store is empty. Of several servers that share a store, exactly
 * one loads its snapshot.
 *
 * @throws SNAPSHOT_ and STORE_ codes; the next start then tries again
 */
export async function loadPendingSnapshot(target: Target): Promise<void> {
  const { dataDir, engine, state, log } = target
  const path = pendingSnapshotPath(dataDir)
  if (!existsSync(path)) return
  let hasData = false
  const { revision } = await engine.load((records) => {
    hasData ||= records.some(
      ({ key }) => !key.startsWith(STORE_META_PREFIX) && recordTypeOfKey(key) !== 'SystemMetadata',
    )
  })
  // Distinguishes a crash right after the restore from a server that joins a running datacenter, whose trust is current.
  const begun = `${path}.begun`
  if (!hasData) writeFileSync(begun, '', { flush: true })
  if (!hasData && (await restore(target, revision))) log.info('rebuilt the datacenter from its backup')
  else log.warn("did not load the backup's snapshot, because another server has already filled the store")
  await state.consistent()
  if (existsSync(begun)) {
    await state.write((tx) => {
      const marker = restoredTrustMarker(tx)
      if (marker) tx.putTrustSecret(RESTORED_TRUST, marker)
    })
  }
  rmSync(begun, { force: true })
  rmSync(path)
}

/** @returns false if another server has restored or registered itself since `revision` */
async function restore({ datacenter, site, dataDir, state, log }: Target, revision: number): Promise<boolean> {
  const spool = await SpoolFile.open(dataDir)
  try {
    const archive = createReadStream(pendingSnapshotPath(dataDir))
    const received = await receiveSnapshot(archive, spool, { ...site, datacenter, state, isSwitched: true })
    await state.restore(received.records(), received.index, () => ({ revision, keys: ['nodes/'] }), received)
    const { lostVirtualIps: lost } = received
    if (lost > 0) await state.write((tx) => tx.putReservedVirtualIps(skipVirtualIps(readVirtualIpPool(tx), lost)))
    for (const what of received.consul?.skipped ?? []) log.info('the import skipped a part of the snapshot', { what })
    return true
  } catch (error) {
    if (storeError.is(error, 'STORE_CHANGED')) return false
    throw error
  } finally {
    await spool.close()
  }
}
