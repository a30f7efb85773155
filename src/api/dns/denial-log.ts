/**
 * Logs the DNS lookups that found nothing because their token may not read the name. The client sees only NXDOMAIN.
 */
import { clientNetworkKey, redactSecrets } from '#base'
import { canReadImports, type Endpoints } from '#endpoints'
import type { FailureLog } from '#net'
import type { DnsQueryContext } from './host-names.ts'
import type { DnsLookup } from './lookup.ts'

/** Call it for a lookup whose result is NXDOMAIN. It never rejects. */
export async function logDnsDenial(
  { endpoints, failures }: { readonly endpoints: Endpoints; readonly failures: FailureLog },
  lookup: DnsLookup,
  { token, address: from }: DnsQueryContext,
): Promise<void> {
  if (!endpoints.acl.enabled || (lookup.kind !== 'service' && lookup.kind !== 'node')) return
  // Another datacenter applies its own policies.
  if (lookup.datacenter !== endpoints.datacenter) return
  const name = lookup.kind === 'service' ? lookup.service : lookup.node
  try {
    const { allows } = await endpoints.permissionsOf(token, from)
    const mayRead = lookup.kind === 'service' ? allows.serviceRead(name) : allows.nodeRead(name)
    if (lookup.peer ? canReadImports({ allows }) : mayRead) return
  } catch {
    // The resolver logs a token that it cannot resolve.
    return
  }
  const needed = lookup.peer ? "'service:read' and 'node:read' on all names" : `'${lookup.kind}:read' on this name`
  failures.request({
    source: clientNetworkKey(from),
    accessor: endpoints.accessorOf(token),
    subject: name,
    outcome: 'denied',
    error: `the token lacks permission ${needed}: see acl.tokens.dns`,
    secrets: [],
    fields: () => ({ protocol: 'dns', [lookup.kind]: redactSecrets(name, [token]), from }),
  })
}
