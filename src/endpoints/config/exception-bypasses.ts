/**
 * Finds the port exceptions that get around a JWT requirement or an L7 deny. A sidecar forwards an excepted port's
 * plaintext unread, so it can check neither.
 */
import { DCSpecificRequest, type ExceptionBypass, IndexedExceptionBypasses, type NamespacePolicy } from '#codec'
import { matchIntentions, namesOnPort } from '#mesh'
import type { ReadTx } from '#state'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { readSidecarPolicy } from './audit-mode.ts'
import { configEntrySourceForReads } from './entry-source.ts'
import { readServicePods } from './service-pods.ts'

function bypassesOf(tx: ReadTx, policy: NamespacePolicy): readonly ExceptionBypass[] {
  const { Cluster } = policy
  return (policy.Exceptions ?? []).flatMap(({ Service, Port }) => {
    const pods = readServicePods(tx, Service).filter((pod) =>
      pod.some((each) => readSidecarPolicy(tx, each) === policy),
    )
    return [...new Set(pods.flatMap((pod) => namesOnPort(pod, Port)))].sort().flatMap((Destination) => {
      const intentions = matchIntentions(configEntrySourceForReads(tx), { by: 'destination', name: Destination })
      const permissions = intentions.flatMap(({ Permissions }) => Permissions ?? []).flatMap((each) => each ?? [])
      const RequiresJWT = [...intentions, ...permissions].some(({ JWT }) => JWT !== null)
      const HasL7Deny = permissions.some(({ Action }) => Action !== 'allow')
      return RequiresJWT || HasL7Deny ? { Service, Port, Cluster, Destination, RequiresJWT, HasL7Deny } : []
    })
  })
}

/** Lists what the port exceptions of a datacenter get around on the registered pods. */
export const listExceptionBypasses = defineReadOperation({
  name: 'Hanse.ExceptionBypassList',
  args: DCSpecificRequest,
  reply: IndexedExceptionBypasses,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshRead(), 'mesh:read'),
  query: (tx) =>
    IndexedExceptionBypasses.of({ Bypasses: tx.namespacePolicies.all().flatMap((each) => bypassesOf(tx, each)) }),
  filter(reply, { allows }) {
    const { items, filtered } = filterVisibleItems(reply.Bypasses, (each) => allows.intentionRead(each.Destination))
    return { reply: { ...reply, Bypasses: items }, filtered }
  },
})
