/**
 * RPCs between datacenters during a promotion. They carry no ACL token, because the primary may be down and unable to
 * resolve it.
 */
import { errorMessageOf } from '#base'
import { decode, EmptyReadRequest, encode } from '#codec'
import type { CallOperation } from '#endpoints'
import { isBusyTimeout } from '#net'
import type { TrustCore } from '../trust-core.ts'

const PING_TIMEOUT_MS = 3_000
/** Longer than `PING_TIMEOUT_MS`, because the called datacenter may ping the primary before it responds. */
const CALL_TIMEOUT_MS = 8_000
const MAX_REASON_LENGTH = 500

/** Calls an operation in any datacenter. The call is tried even if the datacenter was unreachable a moment ago. */
export async function callDatacenter<A extends object, R>(
  core: TrustCore,
  datacenter: string,
  operation: CallOperation<A, R>,
  args: A,
  timeoutMs = CALL_TIMEOUT_MS,
): Promise<R> {
  if (datacenter === core.datacenter) return core.endpoints.call(operation, args, { internal: true })
  const { router } = core.dependencies
  const call = { datacenter, method: operation.name, body: encode(operation.args, args), timeoutMs }
  return decode(operation.reply, await router.forward({ ...call, own: true, probe: true }))
}

/** Whether any server of another datacenter responds right now. A `busy` one is alive, but its replies are delayed. */
export function pingDatacenter(core: TrustCore, datacenter: string): Promise<'responds' | 'busy' | 'down'> {
  const ping = { method: 'Status.Ping', body: encode(EmptyReadRequest, EmptyReadRequest.of()) }
  const call = { datacenter, ...ping, timeoutMs: PING_TIMEOUT_MS, own: true, probe: true }
  return core.dependencies.router.forward(call).then(
    () => 'responds',
    (error: unknown) => (isBusyTimeout(error) ? 'busy' : 'down'),
  )
}

/** Sanitizes an error or text from another datacenter for display: truncates it and replaces control characters. */
export function sanitizeForDisplay(cause: unknown): string {
  const text = typeof cause === 'string' ? cause : errorMessageOf(cause)
  return text.slice(0, MAX_REASON_LENGTH).replace(/\p{Cc}/gu, ' ')
}
