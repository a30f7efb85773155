/**
 * Read-your-writes in a secondary: the response to a write forwarded to the primary is delayed until the write has been
 * replicated back. This helps scripts that create a policy and read it immediately.
 *
 * The server requests from the leader a replication round that starts after the write. The wait is short, and the write
 * still succeeds if the wait times out.
 */
import { type Clock, errorMessageOf, type Logger, sleep } from '#base'
import { bool, string, struct } from '#codec'
import type { CallOperation, RpcEndpoints } from '#endpoints'
import type { State } from '#state'

/** Maximum time that a response waits for its write to be replicated. */
export const READ_YOUR_WRITES_TIMEOUT_MS = 3_000

/** Maps each RPC write method to the type of replicated record that the method changes. */
const REPLICATED_TYPE_BY_METHOD: Readonly<Record<string, string>> = {
  'ACL.PolicySet': 'acl-policies',
  'ACL.PolicyDelete': 'acl-policies',
  'ACL.RoleSet': 'acl-roles',
  'ACL.RoleDelete': 'acl-roles',
  'ACL.TokenSet': 'acl-tokens',
  'ACL.TokenClone': 'acl-tokens',
  'ACL.TokenDelete': 'acl-tokens',
  'ACL.Logout': 'acl-tokens',
  'ConfigEntry.Apply': 'config-entries',
  'ConfigEntry.Delete': 'config-entries',
  'Intention.Apply': 'config-entries',
  'Hanse.IntentionBlockApply': 'blocks',
}

const CopyNowRequest = struct('CopyNowRequest', { Type: string })
type CopyNowRequest = ReturnType<typeof CopyNowRequest.of>

/**
 * Creates the Hanse.CopyNow operation, which the leader serves. Consul has no equivalent.
 * @param copyNow - runs a new round and returns whether it succeeded
 */
export function createReplicateNowOperation(
  copyNow: (type: string) => Promise<boolean>,
): CallOperation<CopyNowRequest, boolean> {
  return {
    name: 'Hanse.CopyNow',
    access: 'call',
    args: CopyNowRequest,
    reply: bool,
    scope: 'here',
    onLeader: true,
    callers: (_, { datacenter }) => datacenter,
    publicReason: 'only triggers a replication round that would run a moment later anyway',
    run: (_, { Type }) => copyNow(Type),
  }
}

export interface ReadYourWritesDependencies {
  readonly endpoints: RpcEndpoints
  readonly operation: ReturnType<typeof createReplicateNowOperation>
  readonly state: Pick<State, 'consistent'>
  readonly clock: Clock
  readonly log: Logger
}

/** Waits, for at most READ_YOUR_WRITES_TIMEOUT_MS, until a write made in the primary is visible on this server. */
export async function waitUntilWriteReplicated(
  method: string,
  dependencies: ReadYourWritesDependencies,
): Promise<void> {
  const Type = REPLICATED_TYPE_BY_METHOD[method]
  if (Type === undefined) return
  const { endpoints, operation, state, clock, log } = dependencies
  const end = new AbortController()
  const copied = async () => {
    const worked = await endpoints.call(operation, { Type }, { internal: true, signal: end.signal })
    // The leader may be another server, so wait until the leader's writes are visible on this server.
    if (worked) await state.consistent()
  }
  const late = sleep(clock, READ_YOUR_WRITES_TIMEOUT_MS, end.signal).catch(() => {})
  const done = copied().catch((error: unknown) => {
    log.debug('failed to wait for a write to be replicated', { method, error: errorMessageOf(error) })
  })
  await Promise.race([done, late])
  end.abort(new Error('the wait for replication has ended'))
}
