/**
 * Saves or restores another datacenter's snapshot by streaming to one of its servers through the mesh gateways.
 *
 * Source: docs/protocol/rpc.md §12.
 */
import { Readable } from 'node:stream'
import { errorMessageOf, isAclNotFound } from '#base'
import {
  decode,
  encode,
  type RestoreReport,
  SNAPSHOT_OP,
  SNAPSHOT_OP_DROP_PEERINGS,
  SNAPSHOT_OP_ROLLBACK_TOKENS,
  SnapshotRequest,
  SnapshotResponse,
} from '#codec'
import { readStreamHeader, writeHeaderAndBody, writeStreamHeader } from '#net'
import { endpointError } from '../errors.ts'
import { decodeDetailedError } from '../forwarding/agent-protocol.ts'
import type { RpcRouter } from '../operation-dependencies.ts'

/** A snapshot archive and the index that it was taken at. */
export interface SavedSnapshot {
  readonly index: number
  /** The archive stream. The caller must read it to the end or destroy it. */
  readonly archive: Readable
}

/** The variant of a restore. */
export interface RestoreMode {
  readonly dryRun?: boolean
  /** Takes membership, CAs and credentials from the snapshot, even if the live ones are newer. */
  readonly rollbackTrust?: boolean
  /** Rolls back tokens and their permissions like other data, as far as the live trust allows. */
  readonly rollbackTokens?: boolean
  /** Imports a Consul snapshot although it has cluster peerings. */
  readonly dropPeerings?: boolean
  /** The run of `hanse takeover` that sends the snapshot, always to the local datacenter. */
  readonly takeoverRun?: string | undefined
}

/** Returns the wire operation for a variant of a restore. */
export function restoreOp({
  dryRun = false,
  rollbackTrust = false,
  dropPeerings = false,
  rollbackTokens,
}: RestoreMode): number {
  if (rollbackTokens) return SNAPSHOT_OP_ROLLBACK_TOKENS + restoreOp({ dryRun, rollbackTrust, dropPeerings })
  if (dropPeerings) return SNAPSHOT_OP_DROP_PEERINGS + restoreOp({ dryRun, rollbackTrust })
  if (dryRun) return rollbackTrust ? SNAPSHOT_OP.previewRollback : SNAPSHOT_OP.previewRestore
  return rollbackTrust ? SNAPSHOT_OP.rollback : SNAPSHOT_OP.restore
}

/** The inverse of restoreOp(). */
export function restoreModeOf(op: number): RestoreMode | undefined {
  let modes: readonly RestoreMode[] = [{}]
  for (const flag of ['dryRun', 'rollbackTrust', 'dropPeerings', 'rollbackTokens'] as const)
    modes = modes.flatMap((mode) => [mode, { ...mode, [flag]: true }])
  return modes.find((mode) => restoreOp(mode) === op)
}

/**
 * Saves a snapshot of another datacenter or, if `archive` is given, restores that archive there. After a restore, the
 * returned archive is empty.
 *
 * @throws REMOTE_ERROR, REMOTE_REFUSED with that datacenter's text; errors from Router.open()
 */
export async function requestRemoteSnapshot(
  router: Pick<RpcRouter, 'open'>,
  request: SnapshotRequest,
  signal: AbortSignal | undefined,
  archive?: AsyncIterable<Uint8Array>,
): Promise<SavedSnapshot & { readonly report: RestoreReport | null }> {
  const stream = await router.open({ datacenter: request.Datacenter, protocol: 'consul/rpc-snapshot', signal })
  const abort = () => stream.destroy()
  stream.on('error', () => {})
  signal?.addEventListener('abort', abort, { once: true })
  if (signal?.aborted) abort()
  // A failure while sending the archive shows up in the reply, or as a missing reply.
  const encoded = encode(SnapshotRequest, request)
  // Half-close the stream only after sending an archive. After a request without an archive, Consul servers treat a
  // half-close as a disconnect and truncate some responses.
  const written =
    archive === undefined ? writeStreamHeader(stream, encoded) : writeHeaderAndBody(stream, encoded, archive)
  const writing = written.catch((error: unknown) => error)
  try {
    const { header, rest } = await readStreamHeader(stream)
    const { Error: error, Index, Report } = decode(SnapshotResponse, header)
    if (error !== '')
      throw (
        decodeDetailedError(error) ??
        endpointError(
          error.startsWith('Permission denied') || isAclNotFound(error) ? 'REMOTE_REFUSED' : 'REMOTE_ERROR',
          { text: error },
        )
      )
    const saved = Readable.from(rest, { objectMode: false })
    saved.once('close', () => {
      signal?.removeEventListener('abort', abort)
      stream.destroy()
    })
    if (request.Op !== SNAPSHOT_OP.save) saved.destroy()
    return { index: Index, archive: saved, report: Report }
  } catch (error) {
    stream.destroy()
    signal?.removeEventListener('abort', abort)
    const failure = await writing
    throw failure instanceof Error && isMissingReply(error) ? failure : error
  }
}

/**
 * Returns whether the error means that the reply never arrived. In that case, the error from sending the request is
 * more informative.
 */
function isMissingReply(error: unknown): boolean {
  return /stream ended in its first value|premature close|aborted/i.test(errorMessageOf(error))
}
