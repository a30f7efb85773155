/**
 * Advances one gossip pool's keyring to a rotation stage: the new key is `installed`, `primary`, or the `only` key.
 *
 * Each stage includes the earlier ones, and first lists the pool's current keys. So a node that has joined in the
 * meantime, or that lost a change in a crash, gets the new key before any other node encrypts with that key.
 */
import type { KeyringResponse } from '#codec'

export type KeyringOperation = 'list' | 'install' | 'use' | 'remove'
export type PoolKeyringResult = Pick<KeyringResponse, 'Keys' | 'PrimaryKeys' | 'NumNodes' | 'Messages' | 'Error'>
/** Runs a keyring operation on every node of one pool. */
export type KeyringOperationRunner = (operation: KeyringOperation, key: string) => Promise<PoolKeyringResult>
export type GossipKeyRotationStage = 'installed' | 'primary' | 'only'

/** Maximum number of keys removed per attempt. Bounds the work, because a remote pool can list any number of keys. */
const MAX_REMOVALS = 8

/**
 * Installs, activates or removes gossip keys as the stage requires.
 * @returns why the pool has not reached the stage yet, or undefined once it has
 */
export async function advanceKeyringToStage(
  pool: KeyringOperationRunner,
  key: string,
  stage: GossipKeyRotationStage,
): Promise<string | undefined> {
  const listed = await pool('list', '')
  if (isUnencrypted(listed)) return undefined
  if (listed.Error !== '') return failureOf('list', listed)
  const isMissing = (counts: PoolKeyringResult['Keys']) => (counts?.[key] ?? 0) < listed.NumNodes
  const others = stage === 'only' ? Object.keys(listed.Keys ?? {}).filter((each) => each !== key) : []
  const changes: (readonly [KeyringOperation, string])[] = [
    ...(isMissing(listed.Keys) ? [['install', key] as const] : []),
    ...(stage !== 'installed' && isMissing(listed.PrimaryKeys) ? [['use', key] as const] : []),
    ...others.slice(0, MAX_REMOVALS).map((each) => ['remove', each] as const),
  ]
  for (const [operation, operand] of changes) {
    const result = await pool(operation, operand)
    if (result.Error !== '') return failureOf(operation, result).replaceAll(operand, '<key>')
  }
  return others.length > MAX_REMOVALS ? 'some old gossip keys have not been removed yet' : undefined
}

/**
 * Whether every node has responded that it has no keyring. Such a pool is skipped, because encryption cannot be enabled
 * at runtime.
 */
function isUnencrypted({ Keys, Messages, NumNodes }: PoolKeyringResult): boolean {
  const refusals = Object.values(Messages ?? {}).filter((text) => text.includes('encryption not enabled'))
  return Object.keys(Keys ?? {}).length === 0 && NumNodes > 0 && refusals.length >= NumNodes
}

function failureOf(operation: KeyringOperation, { Error: error, Messages }: PoolKeyringResult): string {
  const [first] = Object.entries(Messages ?? {})
  return `keyring ${operation} failed: ${error}${first ? ` (${first.join(': ')})` : ''}`
}
