/**
 * Leader task that upgrades the store's schema version once every server in the datacenter supports the new version.
 *
 * Until the upgrade, servers of the previous Hanse version can run alongside servers of this version, which allows a
 * rolling upgrade. After the upgrade, an older server refuses to open the store and reports which Hanse version is
 * required, instead of failing on an unknown record.
 */
import { type Clock, errorMessageOf, type Logger } from '#base'
import { parseServerMember } from '#federation'
import type { GossipPool, Member } from '#gossip'
import { STATE_SCHEMA_VERSION, type State } from '#state'

/**
 * Interval between checks of the servers' supported schema versions. The first check also waits this long, because a
 * new leader may not know all servers yet.
 */
const INTERVAL_MS = 30_000

/**
 * Whether all servers support a schema version, including failed servers that may return.
 * @param expected - the expected number of servers
 */
export function allServersSupportSchema(
  members: readonly Member[],
  expected: number,
  schema = STATE_SCHEMA_VERSION,
): boolean {
  const servers = members.flatMap((member) =>
    member.status === 'left' || member.status === 'none' ? [] : (parseServerMember(member) ?? []),
  )
  return servers.length >= expected && servers.every((server) => server.schema >= schema)
}

export interface SchemaUpgradeDependencies {
  readonly lan: Pick<GossipPool, 'members'>
  readonly state: Pick<State, 'hasEarlierSchema' | 'raiseSchema'>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Checks the servers' supported schema versions periodically, until the schema is upgraded.
 * @returns a function that stops the task
 */
export function startSchemaUpgrade(
  { lan, state, clock, log }: SchemaUpgradeDependencies,
  expected: number,
): () => void {
  const look = async () => {
    if (!state.hasEarlierSchema || !allServersSupportSchema(lan.members(), expected)) return
    try {
      await state.raiseSchema()
      log.info(
        'upgraded the store schema now that all servers run this Hanse release; earlier releases can no longer open the data',
        { schema: STATE_SCHEMA_VERSION },
      )
    } catch (error) {
      log.warn('failed to upgrade the store schema, retrying', { error: errorMessageOf(error) })
    }
  }
  const timer = clock.every(INTERVAL_MS, () => void look())
  return () => timer.cancel()
}
