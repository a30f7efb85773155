/**
 * Authorizes the import into a new secondary. It has no tokens yet and may not reach its primary, so only the secrets
 * in its own configuration can prove that a client is its operator. A token of the snapshot cannot: the server would
 * have to receive and parse anybody's upload to find it.
 */
import { ANONYMOUS_SECRET } from '#acl'
import { tokenLookupHash } from '#base'
import { isImportHeld, type ReadTx } from '#state'
import type { AclSettingsAndTokens } from '../../acl-settings.ts'

/** Whether a secondary has never had any data of its federation. */
export const isNewSecondary = (tx: ReadTx, primaryDatacenter: string): boolean =>
  tx.datacenter !== primaryDatacenter &&
  tx.followedPrimary() === undefined &&
  tx.caRoots() === undefined &&
  !tx.dataSet()?.ConsulImport &&
  tx.federationEntries.all().length === 0 &&
  tx.kv.count() === 0 &&
  tx.aclTokens.all().every(({ SecretID }) => SecretID === ANONYMOUS_SECRET)

/**
 * Whether a secondary is new, or has only a copy of the data of Consul's servers, which it has not replaced yet. The
 * switch is not always recorded, so the end of the hold counts too.
 */
export const awaitsImport = (tx: ReadTx, primaryDatacenter: string, wallMs: number): boolean =>
  isNewSecondary(tx, primaryDatacenter) ||
  (tx.datacenter !== primaryDatacenter && tx.dataSet()?.ConsulImport?.SwitchedMs === 0 && isImportHeld(tx, wallMs))

/** Whether a token is a recovery token from the server's files, which only its operator can read. */
export const isOperatorSecret = (acl: AclSettingsAndTokens, token: string): boolean =>
  token !== '' && (acl.recovery?.().ofFiles ?? []).some((each) => tokenLookupHash(each) === tokenLookupHash(token))
