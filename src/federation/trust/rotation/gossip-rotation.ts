/**
 * The rotation of the gossip keys: the WAN pool, and the LAN pool of every member, including Consul datacenters.
 *
 * The WAN pool shares its key with the LAN pools of the primary and of members that joined with the federation secret,
 * because their servers start both pools from one `encrypt` setting. A datacenter that joined by invitation gets a
 * separate LAN key. All keys are derived from one seed, which is stored only in the primary and deleted when the
 * rotation ends.
 */
import { createHmac } from 'node:crypto'
import { errorMessageOf } from '#base'
import { isFormerFederationMember } from '#ca'
import { type BlockingDatacenter, type FederationMember, KeyringRequest } from '#codec'
import { internal } from '#endpoints'
import type { KeyringManager } from '#gossip'
import { membersToWaitFor } from '../blocking-datacenters.ts'
import type { RotationStepContext, StagedRotation } from '../staged-rotation.ts'
import type { TrustCore } from '../trust-core.ts'
import { createKeyringToken, deleteKeyringToken, hasKeyringToken } from './keyring-token.ts'
import { membersWithStaleTrustRecord } from './lagging-members.ts'
import { advanceKeyringToStage, type GossipKeyRotationStage, type KeyringOperationRunner } from './pool-key.ts'

/** Key prefix in the `trustSecrets` table for the rotation's ACL token and its seed (`seed/<rotation ID>`). */
const SECRETS = 'gossip-rotation/'
const TOKEN_SECRET = `${SECRETS}token`
const SEED_BYTES = 32

/** Internal.KeyringOperation, sent to one datacenter. With `Forwarded`, that datacenter changes only its LAN pool. */
const remoteKeyringOperation = { ...internal.keyringOperation, scope: 'datacenter' } as const

export function gossipKeyRotation(core: TrustCore): StagedRotation {
  return {
    outlook: ({ compromised }) => ({
      revokes: compromised ? ['every gossip key'] : [],
      remaining: remainingSteps(core, compromised),
    }),
    distribute: (run) => advance(core, run, 'installed'),
    activate: (run) => advance(core, run, 'primary'),
    retire: (run) => advance(core, run, 'only'),
    end(tx) {
      for (const { Name } of tx.trustSecrets.withPrefix(SECRETS)) tx.deleteTrustSecret(Name)
      deleteKeyringToken(tx)
    },
  }
}

async function advance(
  core: TrustCore,
  run: RotationStepContext,
  stage: GossipKeyRotationStage,
): Promise<readonly BlockingDatacenter[]> {
  const away = waitingForPools(core)
  if (away.length > 0) return away
  // Wait until all members have the current trust record. A server that has not applied an eviction would pass the new
  // key on to the evicted datacenter.
  const behind = membersWithStaleTrustRecord(core)
  if (behind.length > 0) return behind
  // Read the member list before the first await, so that it cannot change after the checks above.
  const members = membersToWaitFor(core.record())
  const { seed, token } = await materialOf(core, run.id)
  const { lan, wan } = core.dependencies
  const keyFor = (purpose: string) => createHmac('sha256', seed).update(purpose).digest('base64')
  const lanOf = ({ Datacenter, JoinedBy, ID }: FederationMember) => {
    const isOwn = Datacenter === core.datacenter
    const keyring = isOwn ? localPool(lan.keys) : remotePool(core, Datacenter, token, run.signal)
    return { Datacenter, name: 'LAN', keyring, key: keyFor(JoinedBy === 'invitation' && !isOwn ? ID : 'shared') }
  }
  const pools = [
    ...(wan ? [{ Datacenter: core.datacenter, name: 'WAN', keyring: localPool(wan.keys), key: keyFor('shared') }] : []),
    ...members.map(lanOf),
  ]
  const waits = await Promise.all(
    pools.map(async ({ Datacenter, name, keyring, key }) => {
      const reason = await advanceKeyringToStage(keyring, key, stage).catch(errorMessageOf)
      return reason === undefined ? [] : [{ Datacenter, Reason: `${name} pool: ${reason}` }]
    }),
  )
  return waits.flat()
}

/**
 * Returns the datacenters that block a key change, because a server is unreachable or a former member is still in the
 * WAN pool. A keyring operation reaches only live nodes, and a server that misses the new key could never rejoin.
 */
function waitingForPools(core: TrustCore): readonly BlockingDatacenter[] {
  const { router } = core.dependencies
  const trust = core.record()
  const away = membersToWaitFor(trust, { includeLost: true }).flatMap(({ Datacenter, Lost }) => {
    if (Lost)
      return [
        {
          Datacenter,
          Reason: `it was declared lost during a promotion. If it will not come back, run: hanse federation evict ${Datacenter}`,
        },
      ]
    const servers = router.servers(Datacenter)
    const failed = servers.find(({ status }) => status === 'failed')
    if (servers.length === 0) return [{ Datacenter, Reason: 'none of its servers is in the WAN pool' }]
    if (failed === undefined) return []
    const remedy = `if it is gone for good, run: hanse force-leave -wan ${failed.node}.${Datacenter}`
    return [{ Datacenter, Reason: `server "${failed.node}" has failed in the WAN pool; ${remedy}` }]
  })
  const lingering = router
    .servers()
    .filter(({ datacenter, status }) => status === 'alive' && isFormerFederationMember(trust, datacenter))
    .map(({ datacenter, node }) => ({
      Datacenter: datacenter,
      Reason: `it is no longer a member, but server "${node}" is still in the WAN pool`,
    }))
  return [...away, ...lingering]
}

/** Returns the rotation's seed and ACL token, and creates whichever is missing. */
async function materialOf(core: TrustCore, id: string): Promise<{ readonly seed: string; readonly token: string }> {
  const { state, random, clock } = core.dependencies
  const name = `${SECRETS}seed/${id}`
  const { value } = await state.write((tx) => {
    let seed = tx.trustSecrets.get(name)
    if (seed === undefined) {
      // Delete the seed and token of a superseded rotation, because they may have been compromised.
      for (const { Name } of tx.trustSecrets.withPrefix(SECRETS)) tx.deleteTrustSecret(Name)
      seed = random.bytes(SEED_BYTES).toString('base64')
      tx.putTrustSecret(name, seed)
    }
    let token = tx.trustSecrets.get(TOKEN_SECRET) ?? ''
    if (core.endpoints.acl.enabled && !hasKeyringToken(tx, token)) {
      token = createKeyringToken(tx, { clock, random })
      tx.putTrustSecret(TOKEN_SECRET, token)
    }
    return { seed, token }
  })
  return value
}

function localPool(keys: KeyringManager): KeyringOperationRunner {
  return async (operation, key) => {
    const result = await (operation === 'list' ? keys.list() : keys[operation](key))
    const { keys: Keys, primaryKeys: PrimaryKeys, numNodes: NumNodes, messages: Messages, error = '' } = result
    return { Keys, PrimaryKeys, NumNodes, Messages, Error: error }
  }
}

function remotePool(core: TrustCore, Datacenter: string, Token: string, signal: AbortSignal): KeyringOperationRunner {
  return async (Operation, Key) => {
    const request = KeyringRequest.of({ Datacenter, Token, Operation, Key, Forwarded: true })
    const { Responses } = await core.endpoints.call(remoteKeyringOperation, request, { internal: true, signal })
    const lan = Responses?.find(({ WAN }) => !WAN)
    return (
      lan ?? {
        Keys: null,
        PrimaryKeys: null,
        NumNodes: 0,
        Messages: null,
        Error: 'the keyring response has no result for the LAN pool',
      }
    )
  }
}

function remainingSteps(core: TrustCore, compromised: boolean): readonly string[] {
  const { lan, wan } = core.dependencies
  if (!(wan ?? lan).encrypted) {
    return [
      'The WAN pool does not encrypt gossip, so it had no key to replace. A rotation does not turn encryption on.',
    ]
  }
  const configure =
    'In each datacenter outside Kubernetes, set "encrypt" to the key that `hanse keyring -list -local-only` shows there. New nodes need this setting. Existing nodes can restart without it, as long as they keep their data directory.'
  const restrict =
    'An attacker who has the old gossip key and can reach a LAN gossip port may have received the new key. Check `hanse members` in each datacenter; if it lists an unknown node, set serf_lan_allowed_cidrs and rotate gossip again.'
  return compromised ? [configure, restrict] : [configure]
}
