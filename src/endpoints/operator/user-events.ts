/**
 * Internal.EventFire: broadcasts user events over gossip.
 */
import { aclError } from '#acl'
import { decodeUserEvent, EventFireRequest, QueryMeta } from '#codec'
import { endpointError } from '../errors.ts'
import { defineCallOperation } from '../operation.ts'

/**
 * Returns the event name inside the payload, which is the name that agents use. Returns an empty list for an
 * undecodable payload, which agents ignore.
 */
function namesWithin(payload: Buffer | null): readonly string[] {
  try {
    return payload === null ? [] : [decodeUserEvent(payload).Name]
  } catch {
    return []
  }
}

/** Sends a user event to all members of the datacenter's LAN pool. */
export const eventFire = defineCallOperation({
  name: 'Internal.EventFire',
  args: EventFireRequest,
  reply: QueryMeta,
  scope: 'datacenter',
  hasExternalEffects: true,
  authorize({ Name, Payload }, { allows }) {
    const mayFire = [Name, ...namesWithin(Payload)].every((name) => allows.eventWrite(name))
    if (!mayFire) throw aclError('PERMISSION_REFUSED', { reason: '' })
  },
  async run({ ports }, { Name, Payload }) {
    if (Name === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide event name' })
    if (ports.events === undefined) throw endpointError('EVENTS_NOT_SERVED', { name: Name })
    await ports.events.fire(Name, Payload ?? Buffer.alloc(0))
    return QueryMeta.of({ Index: 1, KnownLeader: true })
  },
})
