/**
 * Renders a sidecar's address tables: the ECDS resources that select the cluster for a pod's address, so that a new pod
 * changes no listener. See docs/decisions/0027-mesh-addresses.md.
 */
import { formatHostPort } from '#base'
import { lookupFormat, portLookupFormat } from '#codec'
import type { AddressPort, TransparentProxyRules } from '#mesh'
import { packAny } from './messages.ts'
import type { ExtensionConfig } from './resources/kinds.ts'
import { externalDestinationFilterChains } from './resources/outbound/destinations.ts'
import { CLUSTER_KEY, NO_CLUSTER, TABLE_NAMES, tableClusters, tableNameOf } from './resources/outbound/table-chains.ts'
import { podsClusterName } from './resources/outbound/transparent.ts'
import type { OutboundConfig } from './resources/sidecar-parts.ts'
import { ORIGINAL_DST_KEY } from './resources/values.ts'
import { inspectingClustersByPort } from './stability/named-destinations.ts'

interface Entry {
  readonly address: string
  readonly cluster: string
  /** For a host port, the sidecar of its pod. */
  readonly sidecar: string | undefined
}

function entriesOf(config: OutboundConfig, { Pods, Denied = [] }: TransparentProxyRules): ReadonlyMap<string, Entry> {
  const entries = new Map<string, Entry>()
  const add = ({ Address: address, Port }: AddressPort, cluster: string, sidecar?: string) => {
    const destination = formatHostPort(address, Port)
    if (!entries.has(destination)) entries.set(destination, { address, cluster, sidecar })
  }
  for (const pods of Pods) {
    const cluster = podsClusterName(config, pods)
    for (const each of pods.AddressPorts) add(each, cluster)
    for (const each of pods.HostPorts ?? []) add(each, cluster, formatHostPort(each.PodAddress, pods.SidecarPort))
  }
  for (const each of Denied) if (each.IsPod) add(each, NO_CLUSTER.denied)
  return entries
}

/** With `omit_empty_values`, a CEL error would count as an unknown address, and pass through in plaintext. */
const setting = (object_key: string, inline_string: string) =>
  inline_string ? [{ object_key, skip_if_empty: true, format_string: { text_format_source: { inline_string } } }] : []

/**
 * Returns the tables for the outbound listener of `config`.
 *
 * @param rules - the sidecar's complete rules
 */
export function renderAddressTables(config: OutboundConfig, rules: TransparentProxyRules): readonly ExtensionConfig[] {
  if (!config.Transparent.HasTables) return []
  const byPort = inspectingClustersByPort(externalDestinationFilterChains(config), rules)
  const byTable = Map.groupBy(entriesOf(config, rules), ([, { address }]) => tableNameOf(address))
  return TABLE_NAMES.map((name) => {
    const entries = byTable.get(name) ?? []
    const typed_config = packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
      on_new_connection: [
        ...setting(CLUSTER_KEY, portLookupFormat(byPort)),
        ...setting(CLUSTER_KEY, lookupFormat(entries.map(([key, { cluster }]) => [key, cluster]))),
        ...setting(
          ORIGINAL_DST_KEY,
          lookupFormat(entries.flatMap(([key, { sidecar }]) => (sidecar ? [[key, sidecar]] : []))),
        ),
      ],
    })
    const table = { name, typed_config }
    tableClusters.set(table, [...new Set([...byPort.values(), ...entries.map(([, each]) => each.cluster)])])
    return table
  })
}
