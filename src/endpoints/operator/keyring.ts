/**
 * Internal.KeyringOperation: manages the gossip encryption keys of all pools in the federation.
 *
 * The receiving server runs the operation on its WAN and LAN pools. It also forwards the operation, with `Forwarded`
 * set, to every other datacenter, which runs it on its own LAN pool. A failed pool or datacenter yields an entry with
 * `Error`; the other results are still returned.
 */
import { errorMessageOf } from '#base'
import { KeyringRequest, KeyringResponse, KeyringResponses } from '#codec'
import type { KeyringManager, KeyringResult } from '#gossip'
import { endpointError } from '../errors.ts'
import { ANY_DATACENTER, type CallContext, defineCallOperation } from '../operation.ts'

/** Timeout for another datacenter's response. The client gets all results together. */
const OTHER_DATACENTER_TIMEOUT_MS = 20_000
const MAX_RELAY_FACTOR = 5

const WIRE = { name: 'Internal.KeyringOperation', args: KeyringRequest, reply: KeyringResponses }

export const keyringOperation = defineCallOperation({
  ...WIRE,
  scope: 'here',
  hasExternalEffects: true,
  callers: ({ Forwarded }) => (Forwarded ? ANY_DATACENTER : undefined),
  authorize({ Operation }, permissions) {
    if (Operation === 'list') permissions.need(permissions.allows.keyringRead(), 'keyring:read')
    else permissions.need(permissions.allows.keyringWrite(), 'keyring:write')
  },
  async run(context, args) {
    check(args)
    const { lan, wan } = context.ports.keyring
    const here = args.Forwarded || args.LocalOnly
    const tasks = [
      ...(here || wan === undefined ? [] : [runPool(context, wan, args, true)]),
      runPool(context, lan, args, false),
      ...(here ? [] : otherDatacenters(context).map((datacenter) => forwardTo(context, datacenter, args))),
    ]
    return KeyringResponses.of({ Responses: (await Promise.all(tasks)).flat(), KnownLeader: true })
  },
})

function check({ Operation, LocalOnly, RelayFactor }: KeyringRequest): void {
  if (!['list', 'install', 'use', 'remove'].includes(Operation)) {
    throw endpointError('INVALID_REQUEST', { text: `Invalid keyring operation "${Operation}"` })
  }
  if (LocalOnly && Operation !== 'list') {
    throw endpointError('INVALID_REQUEST', { text: `Cannot ${Operation} key: LocalOnly is for listing only` })
  }
  if (RelayFactor > MAX_RELAY_FACTOR) {
    throw endpointError('INVALID_REQUEST', { text: 'Relay factor must be in range: [0, 5]' })
  }
}

const otherDatacenters = ({ router, datacenter }: CallContext): readonly string[] =>
  router.datacenters().filter((name) => name !== datacenter)

async function runPool(
  { datacenter }: CallContext,
  keys: KeyringManager,
  args: KeyringRequest,
  WAN: boolean,
): Promise<readonly KeyringResponse[]> {
  try {
    const result = await operate(keys, args)
    return [
      KeyringResponse.of({
        WAN,
        Datacenter: datacenter,
        Messages: result.messages,
        Keys: result.keys,
        PrimaryKeys: result.primaryKeys,
        NumNodes: result.numNodes,
        Error: result.error ?? '',
      }),
    ]
  } catch (error) {
    return [failure(datacenter, WAN, error)]
  }
}

function operate(keys: KeyringManager, { Operation, Key, RelayFactor }: KeyringRequest): Promise<KeyringResult> {
  const options = { relayFactor: RelayFactor }
  if (Operation === 'install') return keys.install(Key, options)
  if (Operation === 'use') return keys.use(Key, options)
  if (Operation === 'remove') return keys.remove(Key, options)
  return keys.list(options)
}

async function forwardTo(
  context: CallContext,
  datacenter: string,
  args: KeyringRequest,
): Promise<readonly KeyringResponse[]> {
  try {
    const to = { datacenter, timeoutMs: OTHER_DATACENTER_TIMEOUT_MS }
    const reply = await context.callRemote(WIRE, { ...args, Datacenter: '', Forwarded: true }, to)
    return reply.Responses ?? []
  } catch (error) {
    return [failure(datacenter, false, error)]
  }
}

function failure(Datacenter: string, WAN: boolean, error: unknown): KeyringResponse {
  return KeyringResponse.of({ WAN, Datacenter, Messages: {}, Keys: {}, PrimaryKeys: {}, Error: errorMessageOf(error) })
}
